package wait

import (
	"math"
	"testing"
	"time"
)

func TestBackoffDoublesWithinLimits(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for _, c := range []struct {
		failures                              int
		minDelay, maxDelay, longest, shortest time.Duration
	}{
		{0, s, 15 * s, 0, 0},
		{1, s, 15 * s, s, s},
		{2, s, 15 * s, 2 * s, 1600 * ms},
		{4, s, 15 * s, 8 * s, 6400 * ms},
		{5, s, 15 * s, 15 * s, 12 * s},
		{35, s, 15 * s, 15 * s, 12 * s}, // s<<34 overflows
		{math.MaxInt, s, 15 * s, 15 * s, 12 * s},
		{2, s, 1100 * ms, 1100 * ms, s},
		{1, 2 * s, s, s, s},
	} {
		longest := BackoffWithJitter(c.failures, c.minDelay, c.maxDelay, 0)
		shortest := BackoffWithJitter(c.failures, c.minDelay, c.maxDelay, 1)
		if longest != c.longest || shortest != c.shortest {
			t.Errorf("%d failures, limits %v and %v: delays from %v to %v, want from %v to %v",
				c.failures, c.minDelay, c.maxDelay, shortest, longest, c.shortest, c.longest)
		}
	}
}

func TestBackoffVariesAtMaximum(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		d := Backoff(100, time.Second, time.Minute)
		if d < 48*time.Second || d > time.Minute {
			t.Fatalf("got %v, want between 48s and 1m", d)
		}
		seen[d] = true
	}
	if len(seen) < 100 {
		t.Errorf("only %d distinct delays in 1000", len(seen))
	}
}
