package jobs

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRateLimiterDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var perSecond int64
		l := RateLimiter{Rate: func() int64 { return perSecond }}
		for _, step := range []struct {
			what      string
			idle      time.Duration
			perSecond int64
			n         int
			want      time.Duration
		}{
			{"the bucket starts full", 0, 1000, 1000, 0},
			{"the bucket is empty", 0, 1000, 500, 500 * time.Millisecond},
			{"reservations add up", 0, 1000, 500, time.Second},
			{"a transfer exceeds the capacity", time.Hour, 1000, 5000, 4 * time.Second},
			{"a large transfer does not raise the capacity", time.Hour, 1000, 2000, time.Second},
			{"a lower rate lowers the capacity", time.Hour, 100, 300, 2 * time.Second},
			{"a higher rate applies immediately", 0, 1000, 800, time.Second},
		} {
			time.Sleep(step.idle)
			perSecond = step.perSecond
			if got := l.Reserve(step.n); got != step.want {
				t.Errorf("%s: delay %v, want %v", step.what, got, step.want)
			}
		}
		if n := testing.AllocsPerRun(100, func() { l.Reserve(1) }); n != 0 {
			t.Errorf("%v allocations per reservation, want 0", n)
		}
	})
}

func TestRateLimiterWaitsUntilDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := RateLimiter{Rate: func() int64 { return 1000 }}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if err := l.WaitN(ctx, 5000); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Second {
			t.Errorf("got %v after %v, want a deadline error after 1s", err, time.Since(start))
		}
	})
}
