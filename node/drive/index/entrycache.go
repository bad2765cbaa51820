package index

import "holdfast/node"

// entryCache caches entries read from Badger, because reading a large shard looks up its entry once
// per block. It is guarded by Index.mu.
type entryCache struct {
	entries    map[node.Shard]Entry
	generation uint64 // number of committed transactions; used to reject stale lookups
}

// maxCachedEntries is the cache capacity. It exceeds the number of shards that a drive serves
// concurrently.
const maxCachedEntries = 1024

// invalidate clears the cache. It is called after every transaction. On a drive that is receiving
// writes, that is about ten times per second (see maxApplyDelay), or more under heavy load.
func (c *entryCache) invalidate() {
	clear(c.entries)
	c.generation++
}

// add caches the entry of a multi-block shard. The caller passes the generation that the cache had
// when the entry was read. If the cache has been invalidated since then, add does nothing.
func (c *entryCache) add(e *Entry, generation uint64) {
	if generation != c.generation || e.Spec.Blocks() < 2 {
		return
	}
	if c.entries == nil || len(c.entries) >= maxCachedEntries {
		c.entries = make(map[node.Shard]Entry)
	}
	c.entries[e.Spec.Shard] = *e
}
