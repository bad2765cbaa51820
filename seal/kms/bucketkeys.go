package kms

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/seal"
)

// BucketConfig limits how long and how often a bucket key is used.
type BucketConfig struct {
	Now func() time.Time // returns the current time

	// MaxAge is how long a generated or decrypted data key is cached. A cached key remains usable
	// for up to this long after its master key is disabled. The default is 5 minutes.
	MaxAge time.Duration
	// MaxUses is the maximum number of objects that may share one bucket key. The default is
	// 10,000.
	MaxUses int
	// MaxKeys is the maximum number of cached keys; the least recently used key is evicted first.
	// The default is 4,096, which takes about 1 MiB.
	MaxKeys int
}

const (
	defaultBucketAge  = 5 * time.Minute
	defaultBucketUses = 10_000
	defaultBucketKeys = 4096
)

// BucketKeyCache caches per-bucket data keys, to avoid a KMS call for every object. It is safe for
// concurrent use.
type BucketKeyCache struct {
	cfg BucketConfig

	mu      sync.Mutex
	entries map[bucketKeyID]*list.Element // values are *bucketEntry
	lru     *list.List                    // most recently used first
}

// bucketKeyID identifies an entry in the cache. Its encryption context includes the bucket's ARN,
// so two buckets never share an entry.
type bucketKeyID struct {
	keyID, context string
	blob           string // empty for the key that wraps new objects
}

// bucketEntry is a cached key or a pending KMS call.
type bucketEntry struct {
	id      bucketKeyID
	ready   chan struct{} // closed when the KMS call returns
	err     error         // KMS error, shared with all waiters; nil if the fetching caller was canceled
	key     *seal.KMSKey  // nil if the call failed or the entry was evicted
	blob    []byte
	expires time.Time
	uses    int
}

// NewBucketKeyCache returns an empty cache.
func NewBucketKeyCache(cfg BucketConfig) (*BucketKeyCache, error) {
	if cfg.Now == nil {
		return nil, errors.New("kms: BucketConfig.Now is required")
	}
	cfg.MaxAge = cmp.Or(cfg.MaxAge, defaultBucketAge)
	cfg.MaxUses = cmp.Or(cfg.MaxUses, defaultBucketUses)
	cfg.MaxKeys = cmp.Or(cfg.MaxKeys, defaultBucketKeys)
	return &BucketKeyCache{cfg: cfg, entries: map[bucketKeyID]*list.Element{}, lru: list.New()}, nil
}

// ForWrite returns a copy of the bucket key to use for new objects. The caller must zero the copy.
func (b *BucketKeyCache) ForWrite(ctx context.Context, k KMS, keyID string, encContext seal.Context) (DataKey, error) {
	id := bucketKeyID{keyID: keyID, context: string(encContext.Canonical())}
	return b.getOrFetch(ctx, id, func() (DataKey, error) { return k.GenerateDataKey(ctx, keyID, encContext) })
}

// ForRead returns a copy of the bucket key that is wrapped in blob. It decrypts the blob only if
// the key is not cached. The caller must zero the copy.
func (b *BucketKeyCache) ForRead(ctx context.Context, k KMS, keyID string, blob []byte, encContext seal.Context) (*seal.KMSKey, error) {
	id := bucketKeyID{keyID: keyID, context: string(encContext.Canonical()), blob: string(blob)}
	d, err := b.getOrFetch(ctx, id, func() (DataKey, error) {
		key, err := k.Decrypt(ctx, keyID, blob, encContext)
		return DataKey{Key: key, Blob: blob}, err
	})
	return d.Key, err
}

// getOrFetch returns the cached key, or calls fetch to get it from the KMS. Concurrent callers
// share the result of one KMS call, even if that call fails. If they retried one after another, an
// unresponsive KMS would block the last caller for minutes.
func (b *BucketKeyCache) getOrFetch(ctx context.Context, id bucketKeyID, fetch func() (DataKey, error)) (DataKey, error) {
	for {
		e, created := b.findOrCreateEntry(id)
		if created {
			return b.fillEntry(ctx, e, fetch)
		}
		select {
		case <-e.ready:
		case <-ctx.Done():
			return DataKey{}, ctx.Err()
		}
		if e.err != nil {
			return DataKey{}, e.err
		}
		if d, ok := b.copyKey(e); ok {
			return d, nil
		}
	}
}

// findOrCreateEntry returns the entry for id. If created is true, the entry is new and the caller
// must fill it.
func (b *BucketKeyCache) findOrCreateEntry(id bucketKeyID) (e *bucketEntry, created bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at := b.entries[id]; at != nil {
		b.lru.MoveToFront(at)
		return at.Value.(*bucketEntry), false
	}
	e = &bucketEntry{id: id, ready: make(chan struct{})}
	b.entries[id] = b.lru.PushFront(e)
	for len(b.entries) > b.cfg.MaxKeys {
		b.evictLocked(b.lru.Back().Value.(*bucketEntry))
	}
	return e, true
}

// fillEntry calls fetch, stores the result in e and wakes the waiting callers.
func (b *BucketKeyCache) fillEntry(ctx context.Context, e *bucketEntry, fetch func() (DataKey, error)) (d DataKey, err error) {
	defer func() { // deferred so that waiters wake even if fetch panics
		b.mu.Lock()
		if e.key == nil {
			b.evictLocked(e)
		}
		b.mu.Unlock()
		close(e.ready)
	}()
	fetched, err := fetch()
	if err != nil {
		if ctx.Err() == nil {
			e.err = err
		}
		return DataKey{}, err
	}
	own, err := fetched.Key.Clone()
	if err != nil {
		return DataKey{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	e.key, e.blob, e.uses = own, append([]byte(nil), fetched.Blob...), 1
	e.expires = b.cfg.Now().Add(b.cfg.MaxAge)
	if b.entries[e.id] == nil || b.entries[e.id].Value != e { // evicted during the fetch
		b.evictLocked(e)
	}
	return fetched, nil
}

// copyKey returns a copy of the entry's key. If the key is missing, has expired or has been used
// MaxUses times, copyKey evicts the entry and returns false. The caller should then retry.
func (b *BucketKeyCache) copyKey(e *bucketEntry) (DataKey, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	spent := e.id.blob == "" && e.uses >= b.cfg.MaxUses
	if e.key == nil || spent || !b.cfg.Now().Before(e.expires) {
		b.evictLocked(e)
		return DataKey{}, false
	}
	key, err := e.key.Clone()
	if err != nil {
		b.evictLocked(e)
		return DataKey{}, false
	}
	e.uses++
	return DataKey{Key: key, Blob: append([]byte(nil), e.blob...)}, true
}

// evictLocked removes an entry and zeroes its key. b.mu must be held.
func (b *BucketKeyCache) evictLocked(e *bucketEntry) {
	if at := b.entries[e.id]; at != nil && at.Value == e {
		delete(b.entries, e.id)
		b.lru.Remove(at)
	}
	e.key.Zero()
	e.key = nil
}

// Invalidate evicts all bucket keys that are wrapped under the given master key. If keyID is empty,
// it clears the whole cache. Call it after a master key is disabled or rotated on this node.
func (b *BucketKeyCache) Invalidate(keyID string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, at := range b.entries {
		if e := at.Value.(*bucketEntry); keyID == "" || e.id.keyID == keyID {
			b.evictLocked(e)
		}
	}
}
