package targets

import (
	"cmp"
	"context"
	"errors"

	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/identity/sigv4"
	"holdfast/internal/telemetry"
	"holdfast/proto/metapb"
)

// storeConnections is how many versions are sent to another store at the same time. More would wait in each of the groups, and a new
// connection costs more than a small version.
const storeConnections = 64

// store sends versions to another store. It has no use for messages.
type store struct{ *replicator.Peer }

func (t *Targets) newStore(target *Target, c *Credentials) (sender, error) {
	if t.cfg.Versions == nil {
		return nil, errors.New("buckets cannot be replicated here")
	}
	if c.User == "" || c.Password == "" {
		return nil, errors.New("a target of kind s3 needs an access key and a secret key: give them in a file, with --target-credentials")
	}
	to, err := client.New(target.URL, target.CA, cmp.Or(target.Region, t.cfg.Region), sigv4.Credentials{AccessKey: c.User, SecretKey: c.Password}, storeConnections)
	if err != nil {
		return nil, err
	}
	to.LimitConnections()
	return store{replicator.NewPeer(t.cfg.Versions, target.Name, to, replicator.Rights{
		Reaches: func(owner, bucket string) error { return t.permitOwner(target, owner, bucket) }, Decrypts: t.cfg.Decrypts,
		CheckAuthor: t.cfg.CheckAuthor}, t.cfg.Logger)}, nil
}

// send tests the connection: only tests send messages to stores.
func (s store) send(ctx context.Context, _ *message) error { return s.Test(ctx) }

func (s store) sendEvents(ctx context.Context, events []*metapb.Event) (int, error) {
	return s.SendAll(ctx, events)
}

func (s store) close() { s.Close() }

// Replicated is what this node has brought to the stores since it connected to them.
func (t *Targets) Replicated() (all []telemetry.Replicas) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.all {
		if s, ok := e.sender.(store); ok {
			all = append(all, s.Counts()...)
		}
	}
	return all
}

// Find completes the name of a store that buckets are replicated to: "" is the only one there is. It returns "" if there is none.
func (t *Targets) Find(ctx context.Context, name string) (string, error) {
	if err := t.read(ctx, 0); err != nil {
		return "", err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for _, e := range t.all {
		if e.Kind == S3 && (name == "" || e.Name == name) {
			all = append(all, e.Name)
		}
	}
	if len(all) != 1 {
		return "", nil
	}
	return all[0], nil
}
