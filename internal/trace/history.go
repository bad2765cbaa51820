package trace

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// The history lets an operator inspect a peak after it has passed. It divides the last hour into
// the same intervals as the activity graphs, and retains a few requests of each class per interval.
const (
	historyInterval  = 10 * time.Second
	historyIntervals = 360
	// perClass is the number of requests retained for each class and interval.
	perClass = 3
	// minSlowDuration is the duration from which a successful request is retained.
	minSlowDuration = 100 * time.Millisecond
	// MaxRecent is the maximum number of entries that Recent returns; see MaxBatch.
	MaxRecent = 200
)

// Classes of retained requests. They are separate so that a flood of denied requests cannot
// displace the server's own failures.
const (
	classSlow = iota
	classRejected
	classFailed
	numClasses
)

// isNotable reports whether a request is a candidate for the history. A quick 404 is not, because
// many applications test for objects that way.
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
	records [numClasses][perClass]*record
}

// slotFor returns the place in which to retain a request, or nil if slower requests of its class
// fill the interval. The caller must hold h.mu.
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

// Query selects retained requests by the time at which they finished. A zero time sets no limit.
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
	return Newest(entries)
}

// Newest sorts entries by time and returns the last MaxRecent. It reports whether it omitted any.
func Newest(entries []Entry) (newest []Entry, more bool) {
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.RequestID, b.RequestID)) })
	omitted := max(0, len(entries)-MaxRecent)
	return entries[omitted:], omitted > 0
}
