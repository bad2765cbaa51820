package raftstate

import (
	"bytes"

	"holdfast/meta/fsm"
)

const (
	// cachedKeyLen is the length of the keys whose values are cached. It is the length of the two
	// per-bucket keys that every command reads, which hold the bucket's usage and its closed flag.
	// Some keys that hold a data ID have the same length, and caching them is harmless.
	cachedKeyLen = 17
	// maxCachedValues limits the number of cached values, and MaxCachedValueLen the size of each in
	// bytes.
	maxCachedValues   = 64
	MaxCachedValueLen = 256
)

// ValueCache holds the values that a replica's applier has recently read or written. The applier is
// the only writer, so the cache matches the KV as long as its transactions commit. It is not safe
// for concurrent use.
type ValueCache struct {
	values  map[string][]byte // a nil value means that the key does not exist
	buckets fsm.BucketCounter
}

// isCacheable reports whether key is a per-bucket key or an event counter.
func isCacheable(key []byte) bool { return len(key) == cachedKeyLen || fsm.IsOutboxCounterKey(key) }

func (c *ValueCache) get(key []byte) (value []byte, ok bool) {
	if c == nil || !isCacheable(key) {
		return nil, false
	}
	value, ok = c.values[string(key)]
	return value, ok
}

func (c *ValueCache) put(key, value []byte) {
	if c == nil || !isCacheable(key) {
		return
	}
	if len(value) > MaxCachedValueLen {
		delete(c.values, string(key))
		return
	}
	if c.values == nil || len(c.values) >= maxCachedValues {
		c.values = make(map[string][]byte, maxCachedValues)
	}
	c.values[string(key)] = bytes.Clone(value)
}

// Reset empties the cache.
func (c *ValueCache) Reset() { *c = ValueCache{} }
