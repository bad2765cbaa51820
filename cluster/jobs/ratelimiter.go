package jobs

import (
	"context"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// RateLimiter is a token bucket whose rate can change at any time. It holds up to one second's
// worth of tokens, and starts full.
type RateLimiter struct {
	Rate func() int64 // bytes per second

	mu     sync.Mutex // makes the calls in Reserve atomic
	bucket *rate.Limiter
}

// WaitN blocks until n bytes may be transferred. It does not use [rate.Limiter.WaitN], which fails
// if n exceeds the capacity, and fails early if the wait would outlast the deadline of ctx.
func (l *RateLimiter) WaitN(ctx context.Context, n int) error {
	return Pace(ctx, l.Reserve(n))
}

// Reserve takes n tokens and returns the time until they are available.
func (l *RateLimiter) Reserve(n int) time.Duration {
	perSecond := max(1, l.Rate())
	limit, capacity := rate.Limit(perSecond), int(min(perSecond, math.MaxInt))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bucket == nil {
		l.bucket = rate.NewLimiter(limit, capacity)
	}
	now := time.Now()
	l.bucket.SetLimitAt(now, limit)
	l.bucket.SetBurstAt(now, capacity)
	// Raise the burst size temporarily, because a shard can be larger than the capacity and
	// ReserveN rejects requests above the burst size. The bucket gains no tokens from this, since
	// all calls use the same timestamp.
	l.bucket.SetBurstAt(now, max(capacity, n))
	defer l.bucket.SetBurstAt(now, capacity)
	return l.bucket.ReserveN(now, n).DelayFrom(now)
}
