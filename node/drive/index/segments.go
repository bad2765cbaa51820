package index

import (
	"github.com/google/btree"
)

// MaxLivePercent is the highest percentage of live records at which a segment is worth collecting.
// At this limit, 19 bytes are rewritten for each byte that is freed.
const MaxLivePercent = 95

const (
	// rankSteps is the precision with which segments are ordered by their live fraction.
	rankSteps = 1000
	// treeDegree is the degree of the B-tree that orders the segments.
	treeDegree = 32
)

// Segment describes the usage of a log segment.
type Segment struct {
	ID uint64
	SegmentStats
	// Bytes is the size of the segment if it may be collected, and 0 otherwise. See SetCollectable.
	Bytes int64
}

// LiveBytes returns an upper bound on the number of bytes that collecting the segment rewrites.
func (s Segment) LiveBytes() int64 { return s.Shards + s.Deletions }

// isWorthCollecting reports whether s may be collected and is within MaxLivePercent.
func (s Segment) isWorthCollecting() bool {
	return s.Bytes > 0 && s.LiveBytes()*100 <= s.Bytes*MaxLivePercent
}

func (s Segment) rank() segmentRank { return segmentRank{s.LiveBytes() * rankSteps / s.Bytes, s.ID} }

// segmentRank orders segments by their live fraction, and then by age.
type segmentRank struct {
	live int64
	id   uint64
}

func (a segmentRank) less(b segmentRank) bool {
	return a.live < b.live || a.live == b.live && a.id < b.id
}

// Totals holds sums over the segments that may be collected.
type Totals struct {
	Bytes     int64 // size of the segments
	Deletions int64 // size of their deletion records
	// Reclaimable is the space that is freed by collecting every segment within MaxLivePercent.
	Reclaimable int64
}

// segmentTable holds the usage of all segments. It updates their order and totals with each change,
// so that no query has to visit every segment.
type segmentTable struct {
	byID   map[uint64]segmentUsage
	ranked *btree.BTreeG[segmentRank] // the segments that are worth collecting
	totals Totals
}

// segmentUsage is a Segment without its ID.
type segmentUsage struct {
	stats SegmentStats
	bytes int64
}

func newSegmentTable() segmentTable {
	return segmentTable{byID: make(map[uint64]segmentUsage), ranked: btree.NewG(treeDegree, segmentRank.less)}
}

func (t *segmentTable) get(id uint64) Segment {
	u := t.byID[id]
	return Segment{id, u.stats, u.bytes}
}

func (t *segmentTable) set(s Segment) {
	old := t.get(s.ID)
	if t.addToTotals(old, -1); old.isWorthCollecting() {
		t.ranked.Delete(old.rank())
	}
	if t.addToTotals(s, 1); s.isWorthCollecting() {
		t.ranked.ReplaceOrInsert(s.rank())
	}
	t.byID[s.ID] = segmentUsage{s.SegmentStats, s.Bytes}
}

func (t *segmentTable) addToTotals(s Segment, sign int64) {
	if s.Bytes == 0 {
		return
	}
	t.totals.Bytes += sign * s.Bytes
	t.totals.Deletions += sign * s.Deletions
	if s.isWorthCollecting() {
		t.totals.Reclaimable += sign * (s.Bytes - s.LiveBytes())
	}
}

// Segment returns the usage of one segment.
func (idx *Index) Segment(id uint64) Segment {
	idx.mu.RLock()
	defer idx.mu.RUnlock()
	return idx.segments.get(id)
}

// Totals returns the sums over the segments that may be collected.
func (idx *Index) Totals() Totals {
	idx.mu.RLock()
	defer idx.mu.RUnlock()
	return idx.segments.totals
}

// EmptiestSegment returns the segment with the lowest live fraction among those that may be
// collected. It returns false if none is within MaxLivePercent.
func (idx *Index) EmptiestSegment() (Segment, bool) {
	idx.mu.RLock()
	defer idx.mu.RUnlock()
	first, ok := idx.segments.ranked.Min()
	return idx.segments.get(first.id), ok
}

// SetCollectable records the size of a segment that may be collected. All of its records must have
// been applied. A size of 0 excludes the segment again. The setting is not persistent.
func (idx *Index) SetCollectable(id uint64, bytes int64) {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	s := idx.segments.get(id)
	s.Bytes = bytes
	idx.segments.set(s)
}

// DropSegment drops the statistics of a segment that has been removed from the log.
func (idx *Index) DropSegment(id uint64) {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	idx.dropSegment(id)
}

func (idx *Index) dropSegment(id uint64) {
	idx.segments.set(Segment{ID: id})
	delete(idx.segments.byID, id)
	// A later transaction deletes the stored statistics. If there is none, leaving them is harmless.
	idx.removedSegments = append(idx.removedSegments, id)
}

// PruneSegmentStats drops the statistics of segments that no longer exist, as reported by the
// exists callback. It returns the missing segments that still had live shards. Their statistics are
// kept until the shards are rewritten or deleted, so that the loss is detected again after a
// restart. It visits every segment, and is meant for startup.
func (idx *Index) PruneSegmentStats(exists func(segment uint64) bool) (lost []uint64) {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	for id, u := range idx.segments.byID {
		switch {
		case exists(id):
		case u.stats.Shards > 0:
			lost = append(lost, id)
		default:
			idx.dropSegment(id)
		}
	}
	return lost
}
