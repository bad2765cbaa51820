package object

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"holdfast/cluster/outbox"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// DefaultInlineLimit is the largest (cipher)text in bytes that is kept in the manifest. While
// values stay in Badger's tables 8 KiB is where a record beats six shards and a record.
const DefaultInlineLimit = 8 << 10

// BucketCacheAge is how long a front believes a bucket's record that nobody told it to forget.
const BucketCacheAge = 2 * time.Second

// Metadata is what the engine needs of the metadata groups.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Ask(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	Groups() uint32
}

// Shards writes and reads erasure-coded data.
type Shards interface {
	// BlockLen is the block length for a Put that begins now.
	BlockLen(erasure.Scheme) int
	Put(ctx context.Context, spec fanout.PutSpec, src io.Reader) ([]id.Drive, error)
	Get(ctx context.Context, ref fanout.Ref, off, n int64, sink func(b []byte) error) error
	// ReadStripe reads a stripe from all drives, and Mend rebuilds shards that turned out wrong; it does not wait for that.
	ReadStripe(ctx context.Context, ref fanout.Ref, n int) (*fanout.Stripe, error)
	Mend(ref fanout.Ref, stripes map[int]fanout.Verdict)
	// Mended waits for that, if it is under way.
	Mended(ctx context.Context, data id.Data) error
	// Discard deletes what nothing will name, and waits for that only a little.
	Discard(ctx context.Context, data id.Data, drives []id.Drive)
}

// Placer says on which drives the shards of a data ID go: n of them in shard order, and spares.
// Fewer than n are chosen when fewer are healthy; the rest are zero.
type Placer interface {
	Place(data id.Data, n int) (chosen, spares []id.Drive)
	// Full reports whether metadata must not grow by inlined bytes.
	Full() bool
	// Left reports whether a drive is out of service for good: no record may name it any more.
	Left(d id.Drive) bool
}

// Config is what an Engine is made of.
type Config struct {
	Metadata Metadata
	Shards   Shards
	Placer   Placer
	// Scheme of new data.
	Scheme erasure.Scheme
	// inlineLimit in bytes of (cipher)text; 0 means DefaultInlineLimit, negative none but of empty bodies, which have
	// nothing for shards.
	inlineLimit int
	// Keys of the server, for SSE-S3 and SSE-KMS; nil: there are none.
	Keys Keys
	// BucketChanged returns when no other front believes the record of a bucket that was changed or deleted
	// here. May be nil.
	BucketChanged func(ctx context.Context, name string) error
	// Level is the protocol level at which the cluster works, 0 while it is unknown. nil: the highest of this program.
	Level func() release.Level
	// Rand is crypto/rand.Reader, guarded against repeating itself, but in tests.
	Rand io.Reader
	// Now is time.Now but in tests.
	Now    func() time.Time
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil || c.Shards == nil || c.Placer == nil {
		return fmt.Errorf("object: Config needs Metadata, Shards and Placer")
	}
	if err := c.Scheme.Validate(); err != nil {
		return fmt.Errorf("object: %w", err)
	}
	c.inlineLimit = cmp.Or(c.inlineLimit, DefaultInlineLimit)
	c.inlineLimit = max(0, c.inlineLimit)
	if c.Level == nil {
		c.Level = func() release.Level { return release.Levels().Max }
	}
	if c.Rand == nil {
		c.Rand = seal.Guard(rand.Reader)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Engine implements the operations of an object store. Safe for concurrent use.
type Engine struct {
	cfg      Config
	buckets  bucketCache
	readers  readers
	quota    chan struct{} // has room for the one request that moves shares of a quota
	gates    quotaGates
	accessed accessed
	doubts   doubts
	healing  healing
	origins  atomic.Pointer[Origins]
	// seenLevel is the highest protocol level that a bucket's settings have told of.
	seenLevel atomic.Uint32
}

// New makes an engine.
func New(cfg Config) (*Engine, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Engine{cfg: cfg, quota: make(chan struct{}, 1), buckets: newBucketCache(), readers: readers{of: map[*holder]struct{}{}},
		healing: healing{of: map[id.Data]chan struct{}{}, stop: make(chan struct{})}}, nil
}

// target is a key of a known bucket and the group that owns it.
type target struct {
	bucket id.Bucket
	name   string // of the bucket
	key    string
	group  uint32
	// versioning of the bucket, and whether it has object lock, as far as this front knows.
	versioning metapb.Versioning
	lockable   bool
	// events that commands on the key cause; nil: none.
	events *metapb.Outgoing
	// order of new versions: that of a bucket which is replicated is another one.
	order metapb.Order
	// quota of the bucket in bytes, or 0.
	quota uint64
}

func (e *Engine) target(ctx context.Context, bucket, key string) (target, error) {
	if key == "" {
		return target{}, kind.New(kind.InvalidArgument, "The object key is empty.")
	}
	if len(key) > MaxKeyLen {
		return target{}, kind.New(kind.KeyTooLong, "Your key is too long")
	}
	b, err := e.lookup(ctx, bucket)
	if err != nil {
		return target{}, err
	}
	return target{bucket: b.id, name: bucket, key: key, group: meta.GroupOf(e.cfg.Metadata.Groups(), b.id, key), versioning: b.Versioning, lockable: b.ObjectLock,
		order: e.orderOf(&b), quota: uint64(b.quota())}, nil
}

// renew is the target with its bucket's settings as they are now, and the events that they ask for: a body may have taken hours, and what it replaces
// must stay if versioning was enabled meanwhile. A bucket that was made anew is another one, and the groups refuse the old.
func (e *Engine) renew(ctx context.Context, t target, events Announce) (target, error) {
	b, err := e.lookup(ctx, t.name)
	if err != nil || b.id != t.bucket {
		return t, err
	}
	t.versioning, t.order, t.quota = b.Versioning, e.orderOf(&b), uint64(b.quota())
	if events != nil {
		t.events = events(&b.BucketInfo)
	}
	return t, nil
}

// renewEvents is renew for who decides about the rest.
func (e *Engine) renewEvents(ctx context.Context, t target, events Announce) (target, error) {
	if events == nil {
		return t, nil
	}
	now, err := e.renew(ctx, t, events)
	t.events = now.events
	return t, err
}

// command begins a command on a key.
func (e *Engine) command(t target) *metapb.Command {
	if e.level() < release.Outbox { // replicas of older nodes would stop
		t.events = nil
	}
	cmd := &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Bucket: t.bucket[:], Key: t.key}
	t.dress(cmd)
	return cmd
}

// dress gives a command what the target knows.
func (t *target) dress(cmd *metapb.Command) {
	outbox.Attach(cmd, t.events)
	if t.order != metapb.Order_COMMIT {
		cmd.Needs = max(cmd.Needs, uint32(release.Outbox))
	}
}

// commitTries bounds how often a command is proposed again to a bucket that is being deleted or
// to a version that changed under a rewrap.
const commitTries = 5

// commit proposes a command on a key. A group that has closed the bucket answers NoSuchBucket; if
// the bucket is still there (its deletion was called off, or died) the command is proposed again.
func (e *Engine) commit(ctx context.Context, t target, cmd *metapb.Command) (*metapb.Result, error) {
	for try := 1; ; try++ {
		res, err := e.cfg.Metadata.Apply(ctx, t.group, cmd)
		if kind.Is(err, kind.Unavailable) {
			res, err = e.settle(ctx, t, cmd, err)
		}
		if kind.Is(err, kind.QuotaExceeded) && try <= quotaTries {
			if err := e.makeRoom(ctx, t, growth(cmd)); err != nil {
				return nil, err
			}
			continue
		}
		if !kind.Is(err, kind.NoSuchBucket) {
			return res, err
		}
		e.ForgetBucket(t.name)
		b, lookupErr := e.lookup(ctx, t.name)
		switch {
		case lookupErr != nil:
			return nil, lookupErr
		case b.id != t.bucket:
			return nil, err
		case try > commitTries:
			return nil, kind.Wrap(kind.Unavailable, err, "the bucket is being deleted")
		case try == commitTries:
			if err := e.reopen(ctx, t); err != nil {
				return nil, err
			}
			continue
		}
		if err := pause(ctx, time.Duration(try)*20*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	if err := beat.Pause(ctx, d); err != nil {
		return kind.Wrap(kind.Canceled, err, "the request ended")
	}
	return nil
}
