package latency

import (
	"testing"
	"time"
)

func TestSnapshotCountsSinceEarlierSnapshot(t *testing.T) {
	var h Histogram
	h.Observe(time.Minute)
	earlier := h.Snapshot()
	for _, ms := range []time.Duration{0, 50, 51, 299} {
		h.Observe(ms * time.Millisecond)
	}
	s := h.Snapshot().Since(earlier)
	if s.Count() != 4 || s.CountAbove(50*time.Millisecond) != 2 || s.Mean() != 100*time.Millisecond {
		t.Errorf("got %d durations, %d above 50 ms, mean %v; want 4, 2, 100ms", s.Count(), s.CountAbove(50*time.Millisecond), s.Mean())
	}
	var reopened Histogram
	reopened.Observe(time.Second)
	if got := reopened.Snapshot().Since(earlier); got != reopened.Snapshot() {
		t.Errorf("after the histogram was replaced: %+v", got)
	}
}
