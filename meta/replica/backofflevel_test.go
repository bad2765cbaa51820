package replica

import "testing"

func TestBackoffGrowsPerEpisodeAndDecays(t *testing.T) {
	var b transferBackoff
	var tick uint64
	pass := func(ticks uint64) {
		for end := tick + ticks; tick < end; tick++ {
			b.advance(tick)
		}
	}
	ticksToConfirm := func() uint64 {
		start := tick
		for p := b.observe(slowPeriod{}, true, tick); !p.confirmed; p = b.observe(p, true, tick) {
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
	p := b.observe(b.observe(slowPeriod{}, true, tick), false, tick+1)
	if b.observe(p, true, tick+minSlowTicks).confirmed {
		t.Error("a period was confirmed although it was interrupted")
	}
}
