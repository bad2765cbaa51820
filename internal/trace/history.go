package trace

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// The history lets an operator investigate a spike after the fact. It divides the last hour into
// the same intervals as the activity graphs, and retains a few requests of each class per interval.
const (
	historyInterval  = 10 * time.Second
	historyIntervals = 360
	// maxRecordsPerClass is the number of requests retained for each class and interval.
	maxRecordsPerClass = 3
	// minSlowDuration is the minimum duration of a successful request that is retained.
	minSlowDuration = 100 * time.Millisecond
	// MaxRecent is the maximum number of entries that Recent returns; see MaxBatch.
	MaxRecent = 200
)

// Classes of retained requests. Each class has its own slots, so that a flood of denied requests
// cannot evict server errors.
const (
	classSlow = iota
	classRejected
	classFailed
	numClasses
)

// isNotable reports whether a request is a candidate for the history. Fast 404 responses are
// excluded, because many applications rely on them to check whether an object exists.
func isNotable(status int, took time.Duration) bool {
	return took >= minSlowDuration || status >= statusBadRequest && status != statusNotFound
}

func classOf(status int) int {
	switch {
	case status >= statusServerError:
		return classFailed
	case status >= statusBadRequest && status != statusNotFound:
		return classRejected
	}
	return classSlow
}

type history struct {
	mu        sync.Mutex
	intervals [historyIntervals]interval // a ring, indexed by interval number
}

// interval holds the slowest requests of each class that finished in one historyInterval.
type interval struct {
	number  int64 // intervals since the Unix epoch
	records [numClasses][maxRecordsPerClass]*record
}

// slotFor returns the slot for storing a request: a free slot, or else the slot of the fastest
// request of the same class. It returns nil if all slots for that class in the current interval
// hold requests that took at least as long. The caller must hold h.mu.
func (h *history) slotFor(now time.Time, status int, took time.Duration) **record {
	number := max(0, now.Unix()) / int64(historyInterval/time.Second)
	in := &h.intervals[number%historyIntervals]
	if in.number != number {
		*in = interval{number: number}
	}
	var fastest **record
	records := &in.records[classOf(status)]
	for i, r := range records {
		if r == nil {
			return &records[i]
		}
		if r.Duration < took {
			fastest, took = &records[i], r.Duration
		}
	}
	return fastest
}

func (h *history) accepts(now time.Time, status int, took time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.slotFor(now, status, took) != nil
}

func (h *history) add(r *record) {
	if !isNotable(r.Status, r.Duration) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if slot := h.slotFor(r.Time, r.Status, r.Duration); slot != nil {
		*slot = r
	}
}

// Query selects retained requests by completion time. A zero Since or Until means no limit.
type Query struct {
	Filter
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// Recent returns the retained requests that match q, oldest first. If there are more than
// MaxRecent, it returns the newest ones and sets more.
func (h *Hub) Recent(q *Query) (entries []Entry, more bool) {
	oldest := time.Now().Add(-historyIntervals * historyInterval)
	h.history.mu.Lock()
	intervals := h.history.intervals
	h.history.mu.Unlock()
	for i := range intervals {
		for _, records := range intervals[i].records {
			for _, r := range records {
				if r != nil && r.Time.After(oldest) && !r.Time.Before(q.Since) && (q.Until.IsZero() || !r.Time.After(q.Until)) && q.matches(r) {
					entries = append(entries, r.Entry)
				}
			}
		}
	}
	return NewestEntries(entries)
}

// NewestEntries sorts entries by time and returns at most MaxRecent of the newest. It also reports
// whether any entries were omitted.
func NewestEntries(entries []Entry) (newest []Entry, more bool) {
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.RequestID, b.RequestID)) })
	omitted := max(0, len(entries)-MaxRecent)
	return entries[omitted:], omitted > 0
}
