package slowness

import "testing"

func TestBackoffGrowsPerEpisodeAndDecays(t *testing.T) {
	var b transferBackoff
	var tick uint64
	pass := func(ticks uint64) {
		for end := tick + ticks; tick < end; tick++ {
			b.Advance(tick)
		}
	}
	ticksToConfirm := func() uint64 {
		start := tick
		for p := b.Observe(Period{}, true, tick); !p.Confirmed; p = b.Observe(p, true, tick) {
			pass(1)
		}
		return tick - start
	}
	for i, c := range []struct{ pause, want uint64 }{
		{0, 10}, {0, 10}, // two drives of one node
		{episodeTicks, 40}, {episodeTicks + 1, 160}, {episodeTicks + 1, 640}, {episodeTicks + 1, 640},
		{4 * backoffDecayTicks, 10},
	} {
		pass(c.pause)
		if got := ticksToConfirm(); got != c.want {
			t.Errorf("episode %d was confirmed after %d ticks, want %d", i, got, c.want)
		}
	}
	p := b.Observe(b.Observe(Period{}, true, tick), false, tick+1)
	if b.Observe(p, true, tick+minSlowTicks).Confirmed {
		t.Error("a period was confirmed although it was interrupted")
	}
}
