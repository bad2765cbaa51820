package replicator

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/exchange/client"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Engine provides the versions to replicate. It is implemented by *object.Engine.
type Engine interface {
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	Stat(ctx context.Context, bucket, key, version string) (object.Info, error)
	Get(ctx context.Context, r object.GetRequest) (*object.Reading, error)
	Away(ctx context.Context, bucket, key string, version id.Version) (*object.AwayVersion, error)
	Update(ctx context.Context, r object.UpdateRequest) (object.Info, error)
	NoteReplicated(ctx context.Context, bucket string, all []object.UpdateRequest) error
}

const (
	// maxConcurrentKeys is the number of keys that are replicated concurrently.
	lanes = 8
	// headerReplica is the header of the replication protocol implemented by api/s3.
	headerReplica = "X-Holdfast-Replica"
	// replicaRefused is the headerReplica value that Holdfast returns if the credentials belong to
	// a user instead of a replication source.
	refused = "refused"
)

// Permissions holds the authorization checks for replication. They are needed because rules run
// with the target's credentials and the cluster's keys, not with the credentials of the user who
// set them.
type Rights struct {
	// CheckDestination returns an error if the source bucket's owner, given by canonical ID, may
	// not replicate to the destination bucket. If nil, all destinations are allowed.
	Reaches func(owner, bucket string) error
	// CanDecrypt reports whether a principal, given by unique ID, may decrypt data keys with an
	// SSE-KMS master key.
	Decrypts func(ctx context.Context, principal, key string) (bool, error)
	// CheckAuthor checks each version before it is sent. nil allows all versions.
	CheckAuthor AuthorCheck
}

// An AuthorCheck returns a *replication.Denial unless the author of the bucket's rules may
// replicate the version i to the bucket named destination. After any other error the version is
// retried.
type AuthorCheck func(ctx context.Context, b *object.BucketInfo, i *object.Info, destination string) error

// Peer replicates versions to one destination store. It is safe for concurrent use.
type Peer struct {
	engine Engine
	name   string // target name
	store  *client.Client
	rights Rights
	log    *slog.Logger
	made   time.Time

	mu     sync.Mutex
	known  map[string]spoken  // by destination bucket
	counts map[string]*counts // by source bucket
	logged time.Time          // when a permanent failure was last logged
	unsaid uint64             // failures not logged since then
	parsed map[string]parsed
}

// bucketRules holds the parsed replication configuration of a bucket.
type parsed struct {
	bucket *object.BucketInfo
	config *replication.Config
	store  string               // target for rules that do not specify one
	by     string               // user who set the rules for SSE-KMS objects; empty if set by release 0.2.0
	events *notification.Config // nil if the bucket has no event notifications
	source *metapb.EventSource
}

// NewPeer returns a Peer for the named target. It does not connect to the store.
func NewPeer(engine Engine, name string, store *client.Client, rights Rights, log *slog.Logger) *Peer {
	return &Peer{engine: engine, name: name, store: store, rights: rights, log: log, made: time.Now(), counts: map[string]*counts{}, known: map[string]spoken{}, parsed: map[string]parsed{}}
}

// Close closes idle connections.
func (p *Peer) Close() { p.store.Close() }

// Test checks the connection by listing the store's buckets. For a Holdfast store, it also checks
// that the credentials may write replicas.
func (p *Peer) Test(ctx context.Context) error {
	res, err := p.store.Ask(ctx, http.MethodGet, "", "", nil, http.Header{headerReplica: {"?"}}, nil)
	if client.IsCode(err, "AccessDenied") { // the key is valid and does not need permission to list buckets
		return nil
	}
	if err != nil {
		return err
	}
	if res.Header.Get(headerReplica) == refused {
		err = errors.New("the target is a Holdfast cluster, which accepts replicas only from registered sources, but this access key belongs to a user. " +
			"On that cluster, run: holdfast admin replication source add NAME --buckets BUCKET. Then add the target again with the credentials that it prints")
	}
	return errors.Join(err, res.Body.Close())
}

// loadRules returns the replication rules of a bucket, or the zero value if it has none. Results
// are cached by bucket revision.
func (p *Peer) rules(ctx context.Context, bucket string) (parsed, error) {
	b, err := p.engine.HeadBucket(ctx, bucket)
	if kind.Is(err, kind.NoSuchBucket) {
		return parsed{}, nil
	}
	doc := b.Documents[object.DocumentReplication]
	if err != nil || len(doc) == 0 {
		return parsed{}, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.parsed[bucket]; known.config != nil && known.bucket.Revision == b.Revision {
		return known, nil
	}
	config, err := replication.Parse(string(doc))
	if err != nil {
		return parsed{}, err
	}
	known := parsed{bucket: &b, config: config, store: string(b.Documents[object.DocumentReplicaStore]), by: string(b.Documents[object.DocumentReplicaBy]),
		source: &metapb.EventSource{Bucket: bucket, BucketOwner: b.Owner, Region: b.Region, Principal: "s3.amazonaws.com"}}
	if doc := b.Documents[object.DocumentEvents]; len(doc) > 0 {
		known.events, _ = notification.Parse(string(doc)) // api/s3 reports an invalid configuration
	}
	p.parsed[bucket] = known
	return p.parsed[bucket], nil
}
