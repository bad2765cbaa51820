package targets

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster/outbox"
	"holdfast/exchange/replicator"
	"holdfast/identity/access"
	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/internal/shell"
	"holdfast/meta/documents"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// collection is where targets are in the system group.
const collection = "event-targets"

// Outboxes says what waits in the groups; *object.Engine does.
type Outboxes interface {
	EventsStatus(ctx context.Context) (object.EventsStatus, error)
	ForgetTarget(ctx context.Context, target string) error
}

// Buckets are those of all accounts; *object.Engine has them.
type Buckets interface {
	ListBuckets(ctx context.Context, prefix, after string, limit int) (page []object.BucketInfo, more bool, err error)
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
}

// refreshEvery is for how long a node believes what it knows of targets.
const refreshEvery = 5 * time.Second

// Config is what Targets are made of.
type Config struct {
	// Metadata keeps the targets. Required.
	Metadata documents.Group
	// Outboxes of all groups. Required.
	Outboxes Outboxes
	// Secret is the cluster's root key, under which credentials are sealed. Required.
	Secret secret.Cluster
	// Versions are what is replicated to other stores. nil: nothing is.
	Versions replicator.Engine
	// Buckets have the rules that name targets. Required.
	Buckets Buckets
	// Accounts own them. Required.
	Accounts Accounts
	// Decrypts reports whether a principal, by its unique ID, may have a master key open data keys. nil: nobody may.
	Decrypts func(ctx context.Context, principal, key string) (bool, error)
	// CheckAuthor checks each version before it is replicated. nil allows all versions.
	CheckAuthor replicator.AuthorCheck
	// Region is in the ARNs that status shows.
	Region string
	// Rand is crypto/rand.Reader but in tests.
	Rand   io.Reader
	Now    func() time.Time
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil || c.Outboxes == nil || c.Secret.IsZero() || c.Buckets == nil || c.Accounts == nil {
		return errors.New("targets: Config needs Metadata, Outboxes, Secret, Buckets and Accounts")
	}
	if c.Decrypts == nil {
		c.Decrypts = func(context.Context, string, string) (bool, error) { return false, nil }
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Targets are those of the cluster, as this node knows them.
type Targets struct {
	cfg   Config
	box   access.Box
	first string // ID of the first account

	mu       sync.Mutex
	all      map[string]*entry
	revision uint64    // of the collection
	asked    time.Time // when it was read

	closing sync.WaitGroup // connections
}

// entry is a target with its sender, which is opened when it is needed.
type entry struct {
	Target
	revision uint64
	sender   sender
}

// New makes Targets.
func New(cfg Config) (*Targets, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	box, err := access.NewBox(cfg.Secret, collection, cfg.Rand)
	if err != nil {
		return nil, err
	}
	first, err := access.FirstAccount(access.Config{Secret: cfg.Secret})
	if err != nil {
		return nil, err
	}
	return &Targets{cfg: cfg, box: box, first: first.ID, all: map[string]*entry{}}, nil
}

// closeTime is how long Close waits for receivers that do not answer.
const closeTime = 5 * time.Second

// Close ends all connections.
func (t *Targets) Close() {
	t.mu.Lock()
	for _, e := range t.all {
		t.hangUp(e)
	}
	clear(t.all)
	t.revision = 0
	t.mu.Unlock()
	done := make(chan struct{})
	go func() {
		t.closing.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(closeTime):
	}
}

// hangUp ends the connection of a target, and waits for nobody: a receiver that hangs must not hold up the others.
func (t *Targets) hangUp(e *entry) {
	if s := e.sender; s != nil {
		t.closing.Go(s.close)
	}
}

// read brings the targets up to date, if what is known is older than it may be.
func (t *Targets) read(ctx context.Context, age time.Duration) error {
	now := t.cfg.Now()
	t.mu.Lock()
	revision, fresh := t.revision, !t.asked.IsZero() && now.Sub(t.asked) < age
	t.mu.Unlock()
	if fresh {
		return nil
	}
	all, is, err := documents.List(ctx, t.cfg.Metadata, collection, revision)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.asked = now
	if is == revision && is != 0 || is < t.revision { // nothing is new, or another has read more meanwhile
		return nil
	}
	t.revision = is
	return t.take(all)
}

// take replaces what is known. Targets that have not changed keep their connections. mu is held.
func (t *Targets) take(documents []*metapb.Document) error {
	all := map[string]*entry{}
	for _, d := range documents {
		if old := t.all[d.Name]; old != nil && old.revision == d.Revision {
			all[d.Name] = old
			continue
		}
		e := &entry{revision: d.Revision}
		if err := json.Unmarshal(d.Value, &e.Target); err != nil {
			return kind.Wrap(kind.Damaged, err, "targets: the record of %q", d.Name)
		}
		if err := e.parse(); err != nil { // a later version may know more kinds
			t.cfg.Logger.Error("cannot use a target of events or replication", "target", d.Name, "error", err)
		}
		if e.exposed() && !e.AllowHTTP {
			t.cfg.Logger.Warn("objects are replicated without TLS: give the store an address with https://, or add it again with --allow-http", "target", d.Name)
		}
		all[d.Name] = e
	}
	for name, old := range t.all {
		if all[name] != old {
			t.hangUp(old)
		}
	}
	t.all = all
	return nil
}

// find is a target with its sender. One that is not known is looked for again.
func (t *Targets) find(ctx context.Context, name string) (*Target, sender, error) {
	if err := t.read(ctx, refreshEvery); err != nil {
		return nil, nil, err
	}
	e, s, err := t.known(name)
	if e == nil && err == nil {
		if err := t.read(ctx, 0); err != nil {
			return nil, nil, err
		}
		e, s, err = t.known(name)
	}
	if e == nil && err == nil {
		err = outbox.ErrNoTarget
	}
	return e, s, err
}

func (t *Targets) known(name string) (*Target, sender, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.all[name]
	if e == nil {
		return nil, nil, nil
	}
	if e.sender == nil {
		c, err := t.credentials(e)
		if err != nil {
			return nil, nil, err
		}
		if e.sender, err = t.open(&e.Target, &c); err != nil {
			return nil, nil, err
		}
	}
	return &e.Target, e.sender, nil
}

// Names are those of the targets that this node knows.
func (t *Targets) Names() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.all))
}

// Refused is how many versions of objects a store could never take, since this node connected to it.
func (t *Targets) Refused(name string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.all[name]; e != nil {
		if s, ok := e.sender.(store); ok {
			return s.Failed()
		}
	}
	return 0
}

// Deliver implements outbox.Receiver.
func (t *Targets) Deliver(ctx context.Context, name string, events []*metapb.Event) (int, error) {
	target, s, err := t.find(ctx, name)
	if err != nil {
		return 0, err
	}
	if target.Kind != S3 { // of stores, the rules say the bucket as well
		if err := t.permitOwner(target, events[0].GetSource().GetBucketOwner(), ""); err != nil {
			return 0, err
		}
	}
	return deliver(ctx, s, target, events)
}

// Known reports whether there is a target of this name.
func (t *Targets) Known(ctx context.Context, name string) (bool, error) {
	target, _, err := t.find(ctx, name)
	if errors.Is(err, outbox.ErrNoTarget) {
		return false, nil
	}
	return err == nil && target.Kind != S3, err
}

// Test sends s3:TestEvent to a target.
func (t *Targets) Test(ctx context.Context, name string, src *metapb.EventSource) error {
	_, s, err := t.find(ctx, name)
	if errors.Is(err, outbox.ErrNoTarget) {
		return notFound(name)
	}
	if err != nil {
		return err
	}
	m, err := testMessage(src, t.cfg.Now())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return s.send(ctx, &m)
}

func notFound(name string) error {
	return kind.New(kind.NotFound, "There is no target %q. Add it with: holdfast admin target add %s --kind KIND --url URL", name, shell.Word(name, "NAME"))
}
