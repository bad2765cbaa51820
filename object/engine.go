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
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// DefaultInlineLimit is the maximum stored size of a body that is kept inline in the manifest. Up
// to 8 KiB, a single record is cheaper than six shards plus a record, provided that Badger stores
// the value in its LSM tree.
const DefaultInlineLimit = 8 << 10

// BucketCacheAge is the maximum time for which a node uses a cached bucket record.
const BucketCacheAge = 2 * time.Second

// Metadata is the engine's interface to the metadata groups.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	Groups() uint32
}

// Shards writes and reads erasure-coded data.
type Shards interface {
	// BlockLen returns the block length to use for a new Put.
	BlockLen(erasure.Scheme) int
	Put(ctx context.Context, spec fanout.PutSpec, src io.Reader) ([]id.Drive, error)
	Get(ctx context.Context, ref fanout.Ref, off, n int64, sink func(b []byte) error) error
	// ReadStripe reads the given stripe from every drive that holds one of its shards.
	ReadStripe(ctx context.Context, ref fanout.Ref, n int) (*fanout.RawStripe, error)
	StartReadRepair(ref fanout.Ref, stripes map[int]fanout.Verdict) // rebuilds corrupt shards in the background
	// WaitForReadRepair waits for any rebuild of the given data that is in progress.
	WaitForReadRepair(ctx context.Context, data id.Data) error
	// Discard deletes shards that will never be referenced by a record. It waits only briefly for
	// the deletion to finish.
	Discard(ctx context.Context, data id.Data, drives []id.Drive)
}

// Placer chooses drives for new data. Its Place method returns n drives in shard order, and also
// returns spare drives. If fewer than n drives are healthy, the remaining entries are zero IDs.
type Placer interface {
	Place(data id.Data, n int) (chosen, spares []id.Drive)
	// Full reports whether free space is too low to store data inline in the metadata.
	Full() bool
	// IsRetiredOrLost reports whether a drive is permanently out of service. New records must not
	// reference such a drive.
	IsRetiredOrLost(d id.Drive) bool
}

// Config holds the dependencies and settings of an Engine.
type Config struct {
	Metadata Metadata
	Shards   Shards
	Placer   Placer
	// Scheme is the erasure coding scheme for new data, unless SchemeFor is set.
	Scheme erasure.Scheme
	// SchemeFor returns the scheme for new data of the given stored length in bytes.
	SchemeFor func(length int64) erasure.Scheme
	// PlaceAvoiding, if set, is like SchemeFor followed by Placer.Place, but does not use the
	// failed drives.
	PlaceAvoiding func(data id.Data, length int64, failed []id.Drive) (scheme erasure.Scheme, chosen, spares []id.Drive)
	// inlineLimit is the largest body, in stored bytes, that is kept inline. Zero means
	// DefaultInlineLimit. If it is negative, only empty bodies are inlined.
	inlineLimit int
	// Keys provides the server-managed keys for SSE-S3 and SSE-KMS. It is nil if none are
	// configured.
	Keys Keys
	// BindingKey authenticates SSE-C envelopes that were created in other buckets. If it is nil,
	// such envelopes can be neither stored nor opened.
	BindingKey *seal.BindingKey
	// BucketChanged, if not nil, is called after a bucket is changed or deleted. It must block
	// until all other nodes have stopped using the old bucket record.
	BucketChanged func(ctx context.Context, name string) error
	// Level returns the cluster's protocol level, or 0 if it is not yet known. If Level is nil, the
	// engine uses the highest level that this binary supports.
	Level func() release.Level
	// ScanBackups reads a page of the metadata backups; see metabackup.Job.ScanKeyUse. It is nil if
	// there are no backups.
	ScanBackups func(ctx context.Context, bucket id.Bucket, marker string, visit func(*metapb.Answer)) (next string, err error)
	// Rand is the source of randomness. It defaults to crypto/rand.Reader, wrapped in a check for
	// repeated output. Only tests override it.
	Rand io.Reader
	// Now defaults to time.Now and is overridden only in tests.
	Now    func() time.Time
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if err := kind.Require("object", c, "Metadata", "Shards", "Placer"); err != nil {
		return err
	}
	if err := c.Scheme.Validate(); err != nil {
		return fmt.Errorf("object: %w", err)
	}
	if scheme := c.Scheme; c.SchemeFor == nil {
		c.SchemeFor = func(int64) erasure.Scheme { return scheme }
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

// Engine implements the operations of an object store. It is safe for concurrent use.
type Engine struct {
	cfg        Config // shared with the components
	catalog    bucketCatalog
	quotas     quotaManager
	reader     dataReader
	writer     dataWriter
	readEvents readEventBuffer
	origins    atomic.Pointer[Origins]
}

// New returns an Engine with the given configuration.
func New(cfg Config) (*Engine, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	e := &Engine{cfg: cfg}
	e.catalog = bucketCatalog{cfg: &e.cfg, buckets: bucketCache{m: map[string]bucketRecord{}, invalidatedAt: map[string]time.Time{}}}
	e.quotas = quotaManager{cfg: &e.cfg, catalog: &e.catalog, quotaLock: make(chan struct{}, 1)}
	e.reader = dataReader{
		cfg: &e.cfg, readers: activeReads{reads: map[*activeRead]struct{}{}},
		readRepair: readRepair{running: map[id.Data]chan struct{}{}, stop: make(chan struct{})},
	}
	e.writer = dataWriter{cfg: &e.cfg}
	return e, nil
}

// target identifies a key in an existing bucket. It also records which metadata group owns the key.
type target struct {
	bucket     id.Bucket
	bucketName string
	key        string
	group      uint32
	// versioning and lockable are the bucket's versioning and Object Lock settings, as cached on
	// this node.
	versioning metapb.Versioning
	lockable   bool
	// events lists the subscribers to notify when a command changes the key. It is nil if there are
	// no subscribers.
	events *metapb.Outgoing
	// order determines where a new version is inserted among the versions of the key. Buckets that
	// can be replicated use a different order from other buckets.
	order metapb.Order
	// quota is the bucket's quota in bytes, or 0 if it has none.
	quota uint64
	// admission determines how the SSE-C key of a write is checked.
	admission keyAdmission
}

func (e *Engine) resolveTarget(ctx context.Context, bucket, key string) (target, error) {
	if key == "" {
		return target{}, kind.New(kind.InvalidArgument, "The object key is empty.")
	}
	if len(key) > MaxKeyLen {
		return target{}, kind.New(kind.KeyTooLong, "Your key is too long")
	}
	b, err := e.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return target{}, err
	}
	return target{bucket: b.id, bucketName: bucket, key: key, group: meta.GroupForKey(e.cfg.Metadata.Groups(), b.id, key), versioning: b.Versioning, lockable: b.ObjectLock,
		order: e.versionOrder(&b), quota: uint64(b.quota())}, nil
}

// refreshTarget returns t with the bucket's current settings and event subscribers. It is needed
// because the settings can change during a long upload. For example, if versioning was enabled in
// the meantime, the previous version must be kept. If the bucket was deleted and recreated, t is
// returned unchanged, and the group will reject the old bucket ID.
func (e *Engine) refreshTarget(ctx context.Context, t target, events EventsFunc) (target, error) {
	b, err := e.catalog.lookupBucket(ctx, t.bucketName)
	if err != nil || b.id != t.bucket {
		return t, err
	}
	t.versioning, t.order, t.quota = b.Versioning, e.versionOrder(&b), uint64(b.quota())
	if events != nil {
		t.events = events(&b.BucketInfo)
	}
	return t, nil
}

// refreshEvents is like refreshTarget, but updates only the event subscribers.
func (e *Engine) refreshEvents(ctx context.Context, t target, events EventsFunc) (target, error) {
	if events == nil {
		return t, nil
	}
	refreshed, err := e.refreshTarget(ctx, t, events)
	t.events = refreshed.events
	return t, err
}

// newCommand returns a command for the key of t. The caller sets its operation.
func (e *Engine) newCommand(t target) *metapb.Command {
	// Replicas that run an older release would halt on a command that contains events.
	if e.catalog.protocolLevel() < release.Outbox {
		t.events = nil
	}
	cmd := &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Bucket: t.bucket[:], Key: t.key}
	t.annotateCommand(cmd)
	return cmd
}

// annotateCommand attaches the events of t to cmd. If necessary, it also raises the command's
// minimum protocol level.
func (t *target) annotateCommand(cmd *metapb.Command) {
	outbox.Attach(cmd, t.events)
	if t.order != metapb.Order_COMMIT {
		cmd.Needs = max(cmd.Needs, uint32(release.Outbox))
	}
}

// maxCommitAttempts limits the attempts to commit a command. A command is retried if its bucket is
// being deleted, if the version that it read has changed, or if the key fence rejects it.
const maxCommitAttempts = 5

// commit proposes a command for a key. The command fails with kind.NoSuchBucket if the key's group
// has closed the bucket in order to delete it. In that case commit retries if the bucket still
// exists, because the deletion may have been canceled or interrupted by a crash.
//
// Every command that stores an envelope must be proposed through commit. See admitCommand.
func (e *Engine) commit(ctx context.Context, t target, cmd *metapb.Command) (*metapb.Result, error) {
	for try := 1; ; try++ {
		res, err := e.proposeAdmitted(ctx, t, cmd)
		if kind.Is(err, kind.Unavailable) {
			res, err = e.resolveOutcome(ctx, t, cmd, err)
		}
		if kind.Is(err, kind.QuotaExceeded) && try <= maxQuotaTransfers {
			if err := e.quotas.transferQuota(ctx, t, bytesAdded(cmd)); err != nil {
				return nil, err
			}
			continue
		}
		if !kind.Is(err, kind.NoSuchBucket) {
			return res, err
		}
		e.catalog.invalidate(t.bucketName)
		b, lookupErr := e.catalog.lookupBucket(ctx, t.bucketName)
		switch {
		case lookupErr != nil:
			return nil, lookupErr
		case b.id != t.bucket:
			return nil, err
		case try > maxCommitAttempts:
			return nil, kind.Wrap(kind.Unavailable, err, "the bucket is being deleted")
		case try == maxCommitAttempts:
			if err := e.catalog.cancelStalledDeletion(ctx, t); err != nil {
				return nil, err
			}
			continue
		}
		if err := sleep(ctx, time.Duration(try)*20*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	if err := wait.Sleep(ctx, d); err != nil {
		return kind.Wrap(kind.Canceled, err, "request canceled")
	}
	return nil
}

// retryConflicts calls try until it returns anything but kind.Conflict, at most maxCommitAttempts
// times.
func retryConflicts[T any](try func() (T, error)) (T, error) {
	for attempt := 1; ; attempt++ {
		if res, err := try(); !kind.Is(err, kind.Conflict) || attempt == maxCommitAttempts {
			return res, err
		}
	}
}
