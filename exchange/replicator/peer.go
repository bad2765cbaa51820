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

// Engine has the versions; *object.Engine does.
type Engine interface {
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	Stat(ctx context.Context, bucket, key, version string) (object.Info, error)
	Get(ctx context.Context, r object.GetRequest) (*object.Reading, error)
	Away(ctx context.Context, bucket, key string, version id.Version) (*object.AwayVersion, error)
	Update(ctx context.Context, r object.UpdateRequest) (object.Info, error)
	NoteReplicated(ctx context.Context, bucket string, all []object.UpdateRequest) error
}

const (
	// lanes is how many keys are sent at the same time.
	lanes = 8
	// headerReplica is api/s3's.
	headerReplica = "X-Holdfast-Replica"
	// refused is its value in the answers of a Holdfast that knows the credentials as those of a user.
	refused = "refused"
)

// Rights say what replication rules may do. They are carried out with the credentials of the target and the keys of this cluster, and those
// are not of the account and the user who set the rules.
type Rights struct {
	// Reaches refuses a bucket of the store to the account of a bucket here, by its canonical ID. nil refuses nothing.
	Reaches func(owner, bucket string) error
	// Decrypts reports whether a principal, by its unique ID, may have a master key of SSE-KMS open data keys.
	Decrypts func(ctx context.Context, principal, key string) (bool, error)
	// CheckAuthor checks each version before it is sent. nil allows all versions.
	CheckAuthor AuthorCheck
}

// An AuthorCheck returns a *replication.Denial unless the author of the bucket's rules may replicate
// the version i to the bucket named destination. After any other error the version is retried.
type AuthorCheck func(ctx context.Context, b *object.BucketInfo, i *object.Info, destination string) error

// Peer is another store. Safe for concurrent use.
type Peer struct {
	engine Engine
	name   string // of the target
	store  *client.Client
	rights Rights
	log    *slog.Logger
	made   time.Time

	mu     sync.Mutex
	known  map[string]spoken  // buckets there
	counts map[string]*counts // by bucket here
	logged time.Time          // when a version that the store can never take was logged
	unsaid uint64             // how many were not
	parsed map[string]parsed
}

// parsed are the rules of a bucket.
type parsed struct {
	bucket *object.BucketInfo
	config *replication.Config
	store  string               // target of rules that name none
	by     string               // user that set the rules for objects under SSE-KMS; "" from 0.2.0
	events *notification.Config // nil: nobody wants to know how it went
	source *metapb.EventSource
}

// NewPeer makes a Peer. It does not connect yet.
func NewPeer(engine Engine, name string, store *client.Client, rights Rights, log *slog.Logger) *Peer {
	return &Peer{engine: engine, name: name, store: store, rights: rights, log: log, made: time.Now(), counts: map[string]*counts{}, known: map[string]spoken{}, parsed: map[string]parsed{}}
}

// Close ends idle connections.
func (p *Peer) Close() { p.store.Close() }

// Test lists the buckets of the store. Another Holdfast also says whether it takes replicas with these credentials.
func (p *Peer) Test(ctx context.Context) error {
	res, err := p.store.Ask(ctx, http.MethodGet, "", "", nil, http.Header{headerReplica: {"?"}}, nil)
	if client.IsCode(err, "AccessDenied") { // it knows the key, which need not have the right to list buckets
		return nil
	}
	if err != nil {
		return err
	}
	if res.Header.Get(headerReplica) == refused {
		err = errors.New("it is a Holdfast cluster, which takes replicas from its sources only, and this is the access key of a user. " +
			"Run there: holdfast admin replication source add NAME --buckets BUCKET. Then add the target again with the credentials that it prints")
	}
	return errors.Join(err, res.Body.Close())
}

// rules are those of a bucket, if it has any.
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
		known.events, _ = notification.Parse(string(doc)) // api/s3 reports one that cannot be read
	}
	p.parsed[bucket] = known
	return p.parsed[bucket], nil
}
