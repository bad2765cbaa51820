package object

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// bucketCatalog reads, caches and changes the bucket records in the system group. It also tracks the
// cluster's protocol level, which these records can reveal before Config.Level does.
type bucketCatalog struct {
	cfg       *Config
	buckets   bucketCache
	seenLevel atomic.Uint32 // highest protocol level found in any bucket's settings
}

// maxCachedBuckets is the capacity of the bucket cache. When the cache is full, it is cleared, and
// each bucket has to be queried again.
const maxCachedBuckets = 10_000

type bucketRecord struct {
	BucketInfo
	id        id.Bucket
	fetchedAt time.Time
}

// bucketCache caches bucket records for a short time. A write may therefore use the record of a
// bucket that has been deleted. This is safe, because the groups reject commands that carry a
// deleted bucket's ID.
type bucketCache struct {
	mu sync.RWMutex
	m  map[string]bucketRecord
	// invalidatedAt records when each bucket was last invalidated, so that the result of a query
	// that started before then is not cached.
	invalidatedAt map[string]time.Time
}

func (c *bucketCache) get(name string) (bucketRecord, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	b, ok := c.m[name]
	return b, ok
}

func (c *bucketCache) put(b bucketRecord) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !b.fetchedAt.After(c.invalidatedAt[b.Name]) {
		return
	}
	if len(c.m) >= maxCachedBuckets {
		clear(c.m)
	}
	c.m[b.Name] = b
}

// invalidate removes a bucket's record from the cache. The results of queries that are already in
// flight will not be cached.
func (c *bucketCache) invalidate(name string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.m, name)
	// Limit the size of the map. Most entries are no longer needed, because the queries that
	// started before them have long since returned.
	if len(c.invalidatedAt) >= maxCachedBuckets {
		clear(c.invalidatedAt)
		clear(c.m)
	}
	c.invalidatedAt[name] = now
}

// invalidate drops the cached record of a bucket.
func (bc *bucketCatalog) invalidate(name string) { bc.buckets.invalidate(name, bc.cfg.Now()) }

func newBucketRecord(b *metapb.Bucket, now time.Time) (bucketRecord, error) {
	incarnation, err := id.FromBytes[id.Bucket](b.Id)
	if err != nil {
		return bucketRecord{}, kind.Wrap(kind.Corrupt, err, "invalid record for bucket %q", b.Name)
	}
	return bucketRecord{BucketInfo: bucketInfoFromProto(b), id: incarnation, fetchedAt: now}, nil
}

func bucketInfoFromProto(b *metapb.Bucket) BucketInfo {
	return BucketInfo{Name: b.Name, Owner: b.Owner, Region: b.Region, Created: time.UnixMilli(b.CreatedMs).UTC(),
		Versioning: b.Versioning, ObjectLock: b.ObjectLock, Documents: b.Documents, Revision: b.Revision}
}

// lookupBucket returns a bucket's record. On a cache miss, it fetches the record from the system
// group with a linearizable query.
func (bc *bucketCatalog) lookupBucket(ctx context.Context, name string) (bucketRecord, error) {
	now := bc.cfg.Now()
	if b, ok := bc.buckets.get(name); ok && now.Sub(b.fetchedAt) < BucketCacheAge {
		return b, checkPinnedBucket(ctx, name, b.id)
	}
	pb, err := bc.queryBucket(ctx, name)
	if err != nil {
		return bucketRecord{}, err
	}
	b, err := newBucketRecord(pb, now)
	if err != nil {
		return bucketRecord{}, err
	}
	bc.recordBucketLevel(&b)
	bc.buckets.put(b)
	return b, checkPinnedBucket(ctx, name, b.id)
}

func (bc *bucketCatalog) queryBucket(ctx context.Context, name string) (*metapb.Bucket, error) {
	a, err := bc.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{
		Op: &metapb.Query_GetBucket_{GetBucket_: &metapb.GetBucket{Name: name}}})
	if err != nil {
		return nil, err
	}
	if len(a.Buckets) == 0 {
		return nil, kind.New(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	return a.Buckets[0], nil
}

// CreateBucket creates a bucket. It returns kind.BucketOwnedByYou or kind.BucketExists if the name
// is taken.
func (e *Engine) CreateBucket(ctx context.Context, r CreateBucketRequest) error {
	incarnation, err := id.Random[id.Bucket](e.cfg.Rand)
	if err != nil {
		return err
	}
	now := e.cfg.Now().UnixMilli()
	cmd := &metapb.Command{NowMs: now, Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{
		MaxBuckets: MaxBuckets,
		Bucket: &metapb.Bucket{Name: r.Name, Id: incarnation[:], Owner: r.Owner, CreatedMs: now, Region: r.Region,
			ObjectLock: r.ObjectLock, Documents: r.Documents},
	}}}
	res, err := e.catalog.applySystemCommand(ctx, cmd)
	// A deletion of the bucket is in progress, and the node that started it may have crashed.
	if kind.Is(err, kind.Conflict) && res.GetBucket() != nil {
		if err := e.catalog.resolvePendingDeletion(ctx, r.Name, res.Bucket.Id); err != nil {
			return err
		}
		res, err = e.catalog.applySystemCommand(ctx, cmd)
	}
	if kind.Is(err, kind.BucketExists) && res != nil && res.Bucket != nil && res.Bucket.Owner == r.Owner {
		return kind.New(kind.BucketOwnedByYou, "Your previous request to create the named bucket succeeded and you already own it.")
	}
	e.catalog.invalidate(r.Name)
	return err
}

// updateBucket implements Engine.UpdateBucket.
func (bc *bucketCatalog) updateBucket(ctx context.Context, name string, change BucketChange) (BucketInfo, error) {
	b, err := bc.lookupBucket(ctx, name)
	if err != nil {
		return BucketInfo{}, err
	}
	if err := bc.requireLevelForRules(ctx, &change); err != nil {
		return BucketInfo{}, err
	}
	u := &metapb.UpdateBucket{Name: name, Id: b.id[:], Documents: change.Documents, Versioning: change.Versioning, IfRevision: change.IfRevision, MaxDocument: MaxSetting}
	if change.ObjectLock {
		u.ObjectLock = &change.ObjectLock
	}
	defer bc.invalidate(name)
	res, err := bc.applySystemCommand(ctx, &metapb.Command{NowMs: bc.cfg.Now().UnixMilli(), Op: &metapb.Command_UpdateBucket{UpdateBucket: u}})
	if err != nil {
		return BucketInfo{}, err
	}
	bc.invalidate(name)
	return bucketInfoFromProto(res.Bucket), bc.broadcastBucketChange(ctx, name)
}

// broadcastBucketChange makes the other nodes drop their cached record of a bucket.
func (bc *bucketCatalog) broadcastBucketChange(ctx context.Context, name string) error {
	if bc.cfg.BucketChanged == nil {
		return nil
	}
	return bc.cfg.BucketChanged(ctx, name)
}

// HeadBucket returns information about a bucket.
func (e *Engine) HeadBucket(ctx context.Context, name string) (BucketInfo, error) {
	b, err := e.catalog.lookupBucket(ctx, name)
	return b.BucketInfo, err
}

// ListBuckets returns up to limit buckets, sorted by name. It includes only names that start with
// prefix and sort later than startAfter. It also reports whether more buckets follow.
func (e *Engine) ListBuckets(ctx context.Context, prefix, startAfter string, limit int) ([]BucketInfo, bool, error) {
	a, err := e.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListBuckets{
		ListBuckets: &metapb.ListBuckets{Prefix: prefix, After: startAfter, Limit: uint32(limit)}}})
	if err != nil {
		return nil, false, err
	}
	out := make([]BucketInfo, len(a.Buckets))
	for i, b := range a.Buckets {
		out[i] = bucketInfoFromProto(b)
	}
	return out, a.Truncated, nil
}

// OwnsBuckets reports whether the account with the given canonical ID owns any bucket.
func (e *Engine) OwnsBuckets(ctx context.Context, account string) (bool, error) {
	for after := ""; ; {
		page, more, err := e.ListBuckets(ctx, "", after, bucketPageSize)
		if err != nil {
			return false, err
		}
		for i := range page {
			if page[i].Owner == account {
				return true, nil
			}
		}
		if !more || len(page) == 0 {
			return false, nil
		}
		after = page[len(page)-1].Name
	}
}

// bucketPageSize is the number of buckets fetched per query when scanning all buckets.
const bucketPageSize = 1000

func (bc *bucketCatalog) applySystemCommand(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return bc.cfg.Metadata.Apply(ctx, meta.SystemGroup, cmd)
}

// forEachGroup calls fn concurrently for every object group. It returns the error of the
// lowest-numbered group that failed.
func (c *Config) forEachGroup(ctx context.Context, fn func(ctx context.Context, group uint32) error) error {
	errs := make([]error, c.Metadata.Groups())
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = fn(ctx, uint32(i)+1) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// lookupTargetBucket returns the current record of the bucket of t. It returns kind.NoSuchBucket if
// the bucket has been deleted and recreated.
func (bc *bucketCatalog) lookupTargetBucket(ctx context.Context, t target) (bucketRecord, error) {
	b, err := bc.lookupBucket(ctx, t.bucketName)
	if err == nil && b.id != t.bucket {
		err = kind.New(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	return b, err
}
