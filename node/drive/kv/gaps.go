package kv

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

// gapCache caches key ranges that are known to be empty, so that a long run of tombstones is
// scanned only once. Badger keeps a tombstone until a compaction merges it with the deleted value,
// which may never happen.
//
// After an Iterator has scanned an empty range, it records the range along with its read version.
// The range stays valid until a key in it is set. Writers remove their keys from the cached ranges
// before they commit. A reader can therefore safely skip any range whose version is no newer than
// the reader's.
//
// A second list holds ranges in which callers found no relevant keys (see Txn.MarkSkippable). It
// follows the same rules.
type gapCache struct {
	mu sync.Mutex
	// ranges holds two lists, indexed by emptyRanges and skippableRanges. Each list is sorted, and
	// its ranges never overlap or touch.
	ranges [2][]*gap

	// writes is the sequence number of the next key to be written. A scan may miss keys that are
	// committed after it starts. Such keys are tracked in the ring buffer below and in the
	// iterator's writeWatch.
	writes         uint64
	latest         [maxRecentWrites]recentWrite
	watches        []*writeWatch
	pending        []uint64 // first sequence number of each transaction being committed
	committedBelow atomic.Uint64
}

// gap is an immutable key range [from, to) that is either empty or contains no keys relevant to the
// caller.
type gap struct {
	from, to      []byte
	version       uint64
	endIsRelevant bool // whether the key at the end of the range is itself relevant
}

// recentWrite is a key that was recently set or deleted.
type recentWrite struct {
	key     []byte
	deleted bool
}

const (
	emptyRanges = iota
	skippableRanges
)

const (
	// gapLookupInterval is the number of tombstones that an iterator steps over between two lookups
	// in the gap cache.
	gapLookupInterval = 32
	// minGapTombstones is the minimum number of tombstones that a range must contain to be cached.
	// Stepping over that many costs about as much as a seek.
	minGapTombstones = 32
	// maxGaps is the maximum number of ranges in each list. For comparison, an S3 listing that
	// returns 1,000 common prefixes creates 1,000 ranges in every group.
	maxGaps = 32 << 10
	// maxRecentWrites is the number of recently written keys that the cache keeps, so that it can
	// exclude them from a new range.
	maxRecentWrites = 4096
)

// beginCommit updates the cache for keys that are about to be committed. The returned ticket must
// be passed to endCommit.
func (g *gapCache) beginCommit(setKeys [][]byte, deletedKeys map[string]struct{}) (ticket uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	ticket = g.writes
	g.pending = append(g.pending, ticket)
	for _, key := range setKeys {
		recordWrite(g, key, false)
		g.split(emptyRanges, key)
		g.split(skippableRanges, key)
	}
	for name := range deletedKeys {
		key := recordWrite(g, name, true)
		g.clearRelevantEnd(skippableRanges, key)
	}
	g.updateCommittedBelow()
	return ticket
}

// recordWrite adds a key to the ring buffer of recent writes. It returns the buffer's copy of the
// key.
func recordWrite[K string | []byte](g *gapCache, key K, deleted bool) []byte {
	w := &g.latest[g.writes%maxRecentWrites]
	if g.writes >= maxRecentWrites && !w.deleted {
		for _, watch := range g.watches {
			watch.recordSet(g.writes-maxRecentWrites, w.key)
		}
	}
	w.key, w.deleted = append(w.key[:0], key...), deleted
	g.writes++
	return w.key
}

// endCommit finishes a commit started with beginCommit, whether or not it succeeded.
func (g *gapCache) endCommit(ticket uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := slices.Index(g.pending, ticket); n >= 0 {
		g.pending = slices.Delete(g.pending, n, n+1)
	}
	g.updateCommittedBelow()
}

// updateCommittedBelow recomputes the sequence number below which all commits have finished.
func (g *gapCache) updateCommittedBelow() {
	settled := g.writes
	for _, n := range g.pending {
		settled = min(settled, n)
	}
	g.committedBelow.Store(settled)
}

// find returns the index of the first range that ends after key.
func (g *gapCache) find(kind int, key []byte) int {
	return sort.Search(len(g.ranges[kind]), func(n int) bool { return bytes.Compare(g.ranges[kind][n].to, key) > 0 })
}

// clearRelevantEnd clears the endIsRelevant flag of the range that ends at key, if there is one. It
// returns the index of the first range that ends after key.
func (g *gapCache) clearRelevantEnd(kind int, key []byte) (next int) {
	next = g.find(kind, key)
	if next == 0 {
		return next
	}
	if r := g.ranges[kind][next-1]; r.endIsRelevant && bytes.Equal(r.to, key) {
		g.ranges[kind][next-1] = &gap{r.from, r.to, r.version, false}
	}
	return next
}

// split removes key from the range that contains it.
func (g *gapCache) split(kind int, key []byte) {
	n := g.clearRelevantEnd(kind, key)
	if n == len(g.ranges[kind]) || bytes.Compare(g.ranges[kind][n].from, key) > 0 {
		return
	}
	r := g.ranges[kind][n]
	rest := make([]*gap, 0, 2)
	if !bytes.Equal(r.from, key) {
		rest = append(rest, &gap{r.from, bytes.Clone(key), r.version, false})
	}
	if next := append(bytes.Clone(key), 0); !bytes.Equal(next, r.to) {
		rest = append(rest, &gap{next, r.to, r.version, r.endIsRelevant})
	}
	g.ranges[kind] = slices.Replace(g.ranges[kind], n, n+1, rest...)
}

// lookup returns the range that contains key, or nil if no such range is valid at readTs.
func (g *gapCache) lookup(kind int, key []byte, readTs uint64) *gap {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.find(kind, key)
	if n == len(g.ranges[kind]) {
		return nil
	}
	if r := g.ranges[kind][n]; r.version <= readTs && bytes.Compare(r.from, key) <= 0 {
		return r
	}
	return nil
}

// add records a range that a scan has covered. The scan must have seen all writes with a sequence
// number below committedBelow. Keys that were set later are excluded from the range. If the cache
// has already dropped some of those keys, add does nothing.
func (g *gapCache) add(kind int, r gap, committedBelow uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var set []span
	if g.writes-committedBelow > maxRecentWrites {
		w := g.findWatch(&r, committedBelow)
		if w == nil {
			return
		}
		set, committedBelow = slices.Clone(w.set), g.writes-maxRecentWrites
		r.endIsRelevant = false // a writeWatch does not track deletions
	}
	for n := committedBelow; n < g.writes; n++ {
		w := &g.latest[n%maxRecentWrites]
		if !w.deleted && bytes.Compare(w.key, r.from) >= 0 && bytes.Compare(w.key, r.to) < 0 {
			set = append(set, singleKeySpan(w.key))
		}
		r.endIsRelevant = r.endIsRelevant && !bytes.Equal(w.key, r.to)
	}
	for _, s := range mergeOverlapping(set) {
		if bytes.Compare(s.to, r.from) <= 0 || bytes.Compare(s.from, r.to) >= 0 {
			continue
		}
		if bytes.Compare(r.from, s.from) < 0 {
			g.insert(kind, gap{r.from, s.from, r.version, false})
		}
		r.from = s.to
	}
	if bytes.Compare(r.from, r.to) < 0 {
		g.insert(kind, r)
	}
}

// insert adds a valid range, merging it with any ranges that it overlaps or touches.
func (g *gapCache) insert(kind int, r gap) {
	ranges := g.ranges[kind]
	first := sort.Search(len(ranges), func(n int) bool { return bytes.Compare(ranges[n].to, r.from) >= 0 })
	last := first
	for ; last < len(ranges) && bytes.Compare(ranges[last].from, r.to) <= 0; last++ {
		o := ranges[last]
		r.version = max(r.version, o.version)
		if bytes.Compare(o.from, r.from) < 0 {
			r.from = o.from
		}
		switch order := bytes.Compare(o.to, r.to); {
		case order > 0:
			r.to, r.endIsRelevant = o.to, o.endIsRelevant
		case order == 0:
			r.endIsRelevant = r.endIsRelevant || o.endIsRelevant
		}
	}
	g.ranges[kind] = slices.Replace(ranges, first, last, &r)
	if len(g.ranges[kind]) > maxGaps {
		g.evictHalf(kind, &r)
	}
}

// evictHalf drops every other range in a list, but always keeps newest. If a dropped range is still
// needed, a scan will soon record it again.
func (g *gapCache) evictHalf(kind int, newest *gap) {
	n := 0
	g.ranges[kind] = slices.DeleteFunc(g.ranges[kind], func(r *gap) bool { n++; return n%2 == 0 && r != newest })
}

// skipKnownGap returns the first key at or after key that is not in a known empty range.
func (i *Iterator) skipKnownGap(key []byte) []byte {
	r := i.t.db.gaps.lookup(emptyRanges, key, i.t.ReadTs())
	if r == nil {
		return key
	}
	// Do not skip a key that this transaction has written but not yet committed.
	if own := i.t.sortedPendingKeys().ceiling(key); own != nil && bytes.Compare(own, r.to) < 0 {
		return own
	}
	return r.to
}

// recordGap caches the empty range from i.gapStart to the given end key. If end is nil, the range
// extends to the end of the prefix.
func (i *Iterator) recordGap(end []byte) {
	if i.tombstones < minGapTombstones || i.t.hasWrites() {
		return
	}
	if end == nil {
		if end = prefixEnd(i.prefix); end == nil {
			return
		}
	}
	i.t.db.gaps.add(emptyRanges, gap{from: bytes.Clone(i.gapStart), to: bytes.Clone(end), version: i.t.ReadTs()}, i.t.committedBelow)
}

// SkippableUntil returns the end of the skippable range that contains key, or nil if there is no
// such range (see MarkSkippable). The endIsRelevant result reports whether the end key is itself
// relevant. The transaction must not have written anything.
func (t *Txn) SkippableUntil(key []byte) (end []byte, endIsRelevant bool) {
	r := t.db.gaps.lookup(skippableRanges, key, t.ReadTs())
	if r == nil {
		return nil, false
	}
	return r.to, r.endIsRelevant
}

// MarkSkippable records that the caller found no relevant keys in the range [start, end). Later
// readers that use the same definition of relevance can skip the range. A key that is set later is
// removed from the range. The endIsRelevant argument specifies whether end itself is a relevant
// key.
func (t *Txn) MarkSkippable(start, end []byte, endIsRelevant bool) {
	if t.err == nil && !t.hasWrites() {
		t.db.gaps.add(skippableRanges, gap{bytes.Clone(start), bytes.Clone(end), t.ReadTs(), endIsRelevant}, t.committedBelow)
	}
}

// prefixEnd returns the smallest key greater than all keys with the given prefix, or nil if there
// is none.
func prefixEnd(prefix []byte) []byte {
	for n := len(prefix) - 1; n >= 0; n-- {
		if prefix[n] != 0xff {
			to := bytes.Clone(prefix[:n+1])
			to[n]++
			return to
		}
	}
	return nil
}
