package kv

import (
	"bytes"
	"slices"
)

// writeWatch tracks the keys under an Iterator's prefix that were set after its transaction
// started. The gapCache keeps only the most recent writes, so the watch keeps the older ones. This
// lets the iterator record empty ranges no matter how long it runs.
//
// To save memory, a watch may also cover keys that were not set. This makes the recorded ranges
// smaller, but never hides a key. A watch is guarded by gapCache.mu.
type writeWatch struct {
	prefix         []byte
	committedBelow uint64 // copied from the iterator's transaction
	set            []span
}

// span is an immutable range [from, to) in which keys were set.
type span struct{ from, to []byte }

// maxSpans is the maximum number of spans in a writeWatch. It is large enough that coarsenSpans
// never merges the adjacent spans that have the shortest common prefix. There are at most 256 such
// pairs of spans, which is less than half of all the pairs that coarsenSpans considers.
const maxSpans = 1024

func singleKeySpan(key []byte) span {
	to := slices.Concat(key, []byte{0})
	return span{to[:len(key):len(key)], to}
}

// startWatch registers w to be notified of writes. It does nothing if the cache has already dropped
// a write that w needs.
func (g *gapCache) startWatch(w *writeWatch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.writes-w.committedBelow <= maxRecentWrites {
		g.watches = append(g.watches, w)
	}
}

func (g *gapCache) stopWatch(w *writeWatch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := slices.Index(g.watches, w); n >= 0 {
		g.watches = slices.Delete(g.watches, n, n+1)
	}
}

// findWatch returns a watch that covers all of r and started at committedBelow, or nil if there is
// none.
func (g *gapCache) findWatch(r *gap, committedBelow uint64) *writeWatch {
	for _, w := range g.watches {
		if w.committedBelow == committedBelow && bytes.HasPrefix(r.from, w.prefix) && (bytes.HasPrefix(r.to, w.prefix) || bytes.Equal(r.to, prefixEnd(w.prefix))) {
			return w
		}
	}
	return nil
}

// recordSet adds key to the watch. The argument seq is the sequence number of the write that set
// the key. The gapCache calls this method just before it drops that write from its list of recent
// writes.
func (w *writeWatch) recordSet(seq uint64, key []byte) {
	if seq < w.committedBelow || !bytes.HasPrefix(key, w.prefix) {
		return
	}
	if w.set = append(w.set, singleKeySpan(key)); len(w.set) >= maxSpans {
		w.set = coarsenSpans(mergeOverlapping(w.set))
	}
}

// mergeOverlapping sorts spans and merges those that overlap or touch.
func mergeOverlapping(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return bytes.Compare(a.from, b.from) })
	return mergeSpans(spans, func(a, b span) bool { return bytes.Compare(a.to, b.from) >= 0 })
}

// coarsenSpans halves the length of a list of sorted, disjoint spans. It merges the adjacent spans
// that have the longest common prefixes, such as keys in a busy directory. Such spans are the least
// likely to have a run of tombstones between them.
func coarsenSpans(spans []span) []span {
	if len(spans) <= maxSpans*3/4 {
		return spans
	}
	shared := make([]int, len(spans)-1)
	for n := range shared {
		shared[n] = commonPrefixLen(spans[n].to, spans[n+1].from)
	}
	slices.Sort(shared)
	median := shared[len(shared)/2]
	return mergeSpans(spans, func(a, b span) bool { return commonPrefixLen(a.to, b.from) >= median })
}

// mergeSpans merges adjacent sorted spans for which shouldMerge returns true. The result also
// covers the keys between them.
func mergeSpans(spans []span, shouldMerge func(a, b span) bool) []span {
	joined := spans[:0]
	for _, s := range spans {
		last := len(joined) - 1
		if last < 0 || !shouldMerge(joined[last], s) {
			joined = append(joined, s)
		} else if bytes.Compare(s.to, joined[last].to) > 0 {
			joined[last].to = s.to
		}
	}
	return joined
}

// commonPrefixLen returns the length of the longest common prefix of a and b.
func commonPrefixLen(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}
