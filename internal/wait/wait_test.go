package wait

import (
	"testing"
	"time"
)

func TestTicksAlignToWallClock(t *testing.T) {
	full := time.Unix(1_800_000_000, 0)
	for _, c := range []struct{ past, want time.Duration }{
		{0, time.Second},
		{time.Nanosecond, time.Second - 1},
		{500 * time.Millisecond, 500 * time.Millisecond},
		{501 * time.Millisecond, 1499 * time.Millisecond},
		{time.Second - 1, time.Second + 1},
	} {
		if got := untilNextTick(full.Add(c.past), time.Second); got != c.want {
			t.Errorf("%v past the second: %v, want %v", c.past, got, c.want)
		}
	}
}
