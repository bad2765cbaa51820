package index

import "holdfast/node"

// entryCache caches entries read from Badger, because reading a large shard looks up its entry once
// per block. It is guarded by Index.mu.
type recent struct {
	entries map[node.Shard]Entry
	applied uint64 // number of committed transactions; used to reject stale lookups
}

// maxCachedEntries is the cache capacity. It exceeds the number of shards that a drive serves
// concurrently.
const maxRecent = 1024

// invalidate clears the cache. On a drive that is receiving writes, this happens up to ten times
// per second (see maxApplyDelay).
func (r *recent) changed() {
	clear(r.entries)
	r.applied++
}

// add caches an entry of a multi-block shard, unless the cache was invalidated since it was read at
// the given generation.
func (r *recent) keep(e *Entry, applied uint64) {
	if applied != r.applied || e.Spec.Blocks() < 2 {
		return
	}
	if r.entries == nil || len(r.entries) >= maxRecent {
		r.entries = make(map[node.Shard]Entry)
	}
	r.entries[e.Spec.Shard] = *e
}
