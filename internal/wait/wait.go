// Package wait provides cancelable sleeps, retry backoff and aligned ticks.
//
// Aligned ticks fall on wall-clock boundaries, so that periodic tasks share one wake-up. Wake-ups
// are most of the CPU cost of an idle node. Ticks are also aligned across nodes, which lets a Raft
// leader serve many polls with one round trip to its followers.
//
// Use aligned ticks for polling only. Do not use them for work on a shared resource, because all
// nodes would start at the same instant.
package wait

import (
	"context"
	"time"
)

// NextTick returns the time until the next tick, which is when the wall clock reaches a multiple of
// interval. If that tick is less than half an interval away, NextTick uses the following one. The
// result never exceeds 1.5 intervals, even if the clock is adjusted.
func NextTick(interval time.Duration) time.Duration { return untilNextTick(time.Now(), interval) }

func untilNextTick(now time.Time, interval time.Duration) time.Duration {
	left := interval - time.Duration(now.UnixNano())%interval
	if left < interval/2 {
		left += interval
	}
	return left
}

// Sleep waits for d. It returns ctx.Err() if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Signal does a non-blocking send on c, which should have a buffer of one. It has no effect if a
// signal is already pending.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// SleepOrWake waits until d elapses or wake is signaled. It returns false if ctx is done.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
