package targets

import (
	"cmp"
	"context"
	"errors"

	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/identity/sigv4"
	"holdfast/internal/sysinfo"
	"holdfast/internal/telemetry"
	"holdfast/proto/metapb"
)

const (
	// pooledS3Connections is the maximum number of idle connections to one S3 target. On a node whose
	// open file limit is below ampleFileLimit, it is also the maximum number of all connections.
	pooledS3Connections = 64
	// ampleFileLimit is the open file limit from which only the replicator's limit of 512 concurrent
	// transfers applies. Eight busy targets then use a sixteenth of the files.
	ampleFileLimit = 65_536
)

// s3Sender replicates versions to an S3 target. It does not deliver messages.
type s3Sender struct{ *replicator.Peer }

func (t *Targets) newS3Sender(target *Target, creds *Credentials) (sender, error) {
	if t.cfg.Versions == nil {
		return nil, errors.New("replication is not available on this node")
	}
	if creds.User == "" || creds.Password == "" {
		return nil, errors.New("an s3 target requires an access key and a secret key; provide them with --target-credentials")
	}
	to, err := newS3Client(target, creds, t.cfg.Region, sysinfo.ProcessLimits().Files)
	if err != nil {
		return nil, err
	}
	return s3Sender{replicator.NewPeer(t.cfg.Versions, t.cfg.Metadata, target.Name, to, replicator.Permissions{
		CheckDestination: func(owner, bucket string) error { return t.checkOwnerAccess(target, owner, bucket) }, CanDecrypt: t.cfg.CanDecrypt,
		CheckAuthor: t.cfg.CheckAuthor, SSEC: target.ReplicateSSEC}, t.cfg.Logger)}, nil
}

// newS3Client returns a client for an S3 target whose connections fit the given open file limit.
func newS3Client(target *Target, creds *Credentials, defaultRegion string, fileLimit int) (*client.Client, error) {
	keys := sigv4.Credentials{AccessKey: creds.User, SecretKey: creds.Password}
	to, err := client.New(target.URL, target.CA, cmp.Or(target.Region, defaultRegion), keys, pooledS3Connections)
	if err == nil && fileLimit < ampleFileLimit {
		to.LimitConnections()
	}
	return to, err
}

// resendFailed schedules a scan of every bucket that replicates to the named target. The scans
// retry the versions that failed to replicate, such as SSE-C versions.
func (t *Targets) resendFailed(ctx context.Context, name string) error {
	buckets, err := t.BucketsUsing(ctx, name)
	for _, bucket := range buckets {
		if err == nil {
			err = replicator.Rescan(ctx, t.cfg.Metadata, bucket, t.cfg.Now())
		}
	}
	return err
}

// send checks the connection and ignores the message. Test events are the only messages that are
// sent to S3 targets.
func (s s3Sender) send(ctx context.Context, _ *message) error { return s.Test(ctx) }

func (s s3Sender) sendEvents(ctx context.Context, events []*metapb.Event) (int, error) {
	return s.SendAll(ctx, events)
}

func (s s3Sender) close() { s.Close() }

// ReplicationStats returns this node's replication counters for each S3 target. The counters cover
// the time since the node connected to the target.
func (t *Targets) ReplicationStats() (counters []telemetry.ReplicationStats) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if s, ok := e.sender.(s3Sender); ok {
			counters = append(counters, s.Counts()...)
		}
	}
	return counters
}

// Find returns name if an S3 target with that name exists, and "" otherwise. If name is empty and
// exactly one S3 target exists, Find returns the name of that target.
func (t *Targets) Find(ctx context.Context, name string) (string, error) {
	if err := t.refresh(ctx, 0); err != nil {
		return "", err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for _, e := range t.entries {
		if e.Kind == S3 && (name == "" || e.Name == name) {
			all = append(all, e.Name)
		}
	}
	if len(all) != 1 {
		return "", nil
	}
	return all[0], nil
}
