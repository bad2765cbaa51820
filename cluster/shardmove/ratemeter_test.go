package shardmove

import (
	"testing"
	"time"
)

func TestRateMeterHandlesClockJumps(t *testing.T) {
	for _, jump := range []time.Duration{0, time.Hour, -time.Hour} {
		m, now := RateMeter{}, time.Unix(1_800_000_000, 0)
		for range 100 {
			m.Add(now, 1000)
			now = now.Add(time.Second)
		}
		now = now.Add(jump)
		for range 100 {
			m.Add(now, 50)
			now = now.Add(time.Second)
		}
		if got := m.Rate(now.Add(-time.Second)); got != 50 {
			t.Errorf("after a jump by %s: %d bytes per second, want 50", jump, got)
		}
	}
}
