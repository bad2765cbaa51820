package object

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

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

func newBucketCache() bucketCache {
	return bucketCache{m: map[string]bucketRecord{}, invalidatedAt: map[string]time.Time{}}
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

// InvalidateBucket drops the cached record of a bucket. It is called when this or another node has
// changed or deleted the bucket.
func (e *Engine) InvalidateBucket(name string) { e.buckets.invalidate(name, e.cfg.Now()) }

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
func (e *Engine) lookupBucket(ctx context.Context, name string) (bucketRecord, error) {
	now := e.cfg.Now()
	if b, ok := e.buckets.get(name); ok && now.Sub(b.fetchedAt) < BucketCacheAge {
		return b, checkPinnedBucket(ctx, name, b.id)
	}
	pb, err := e.queryBucket(ctx, name)
	if err != nil {
		return bucketRecord{}, err
	}
	b, err := newBucketRecord(pb, now)
	if err != nil {
		return bucketRecord{}, err
	}
	e.recordBucketLevel(&b)
	e.buckets.put(b)
	return b, checkPinnedBucket(ctx, name, b.id)
}

func (e *Engine) queryBucket(ctx context.Context, name string) (*metapb.Bucket, error) {
	a, err := e.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{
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
	res, err := e.applySystemCommand(ctx, cmd)
	// A deletion of the bucket is in progress, and the node that started it may have crashed.
	if kind.Is(err, kind.Conflict) && res.GetBucket() != nil {
		if err := e.resolvePendingDeletion(ctx, r.Name, res.Bucket.Id); err != nil {
			return err
		}
		res, err = e.applySystemCommand(ctx, cmd)
	}
	if kind.Is(err, kind.BucketExists) && res != nil && res.Bucket != nil && res.Bucket.Owner == r.Owner {
		return kind.New(kind.BucketOwnedByYou, "Your previous request to create the named bucket succeeded and you already own it.")
	}
	e.InvalidateBucket(r.Name)
	return err
}

// UpdateBucket changes the settings of a bucket. When it returns, all nodes use the new settings.
func (e *Engine) UpdateBucket(ctx context.Context, name string, change BucketChange) (BucketInfo, error) {
	b, err := e.lookupBucket(ctx, name)
	if err != nil {
		return BucketInfo{}, err
	}
	if err := e.requireLevelForRules(ctx, &change); err != nil {
		return BucketInfo{}, err
	}
	u := &metapb.UpdateBucket{Name: name, Id: b.id[:], Documents: change.Documents, Versioning: change.Versioning, IfRevision: change.IfRevision, MaxDocument: MaxSetting}
	if change.ObjectLock {
		u.ObjectLock = &change.ObjectLock
	}
	defer e.InvalidateBucket(name)
	res, err := e.applySystemCommand(ctx, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Op: &metapb.Command_UpdateBucket{UpdateBucket: u}})
	if err != nil {
		return BucketInfo{}, err
	}
	e.InvalidateBucket(name)
	return bucketInfoFromProto(res.Bucket), e.broadcastBucketChange(ctx, name)
}

// broadcastBucketChange makes the other nodes drop their cached record of a bucket.
func (e *Engine) broadcastBucketChange(ctx context.Context, name string) error {
	if e.cfg.BucketChanged == nil {
		return nil
	}
	return e.cfg.BucketChanged(ctx, name)
}

// HeadBucket returns information about a bucket.
func (e *Engine) HeadBucket(ctx context.Context, name string) (BucketInfo, error) {
	b, err := e.lookupBucket(ctx, name)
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

func (e *Engine) applySystemCommand(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return e.cfg.Metadata.Apply(ctx, meta.SystemGroup, cmd)
}

// forEachGroup calls fn concurrently for every object group. It returns the error of the
// lowest-numbered group that failed.
func (e *Engine) forEachGroup(ctx context.Context, fn func(ctx context.Context, group uint32) error) error {
	errs := make([]error, e.cfg.Metadata.Groups())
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
