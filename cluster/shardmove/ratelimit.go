package shardmove

import (
	"context"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"holdfast/internal/wait"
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
	return wait.Sleep(ctx, l.Reserve(n))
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

// meterWindowSeconds is the length of the window over which the transfer rate is averaged.
const meterWindowSeconds = 30

// RateMeter measures a transfer rate using one bucket per second. It is not safe for concurrent use.
type RateMeter struct {
	counts      [meterWindowSeconds]int64
	second      int64 // Unix time of the newest bucket
	firstSecond int64 // Unix time of the first sample
}

// Add records that n bytes were transferred.
func (m *RateMeter) Add(now time.Time, n int64) {
	m.advance(now)
	m.counts[m.second%meterWindowSeconds] += n
}

func (m *RateMeter) advance(now time.Time) {
	s := now.Unix()
	// The last condition detects that the clock was set back.
	if m.second == 0 || s-m.second >= meterWindowSeconds || m.second-s >= meterWindowSeconds {
		clear(m.counts[:])
		m.firstSecond, m.second = s, s
	}
	for m.second < s {
		m.second++
		m.counts[m.second%meterWindowSeconds] = 0
	}
}

// Rate returns the average number of bytes per second over the window. If the first sample is more
// recent than the start of the window, the average starts at that sample.
func (m *RateMeter) Rate(now time.Time) int64 {
	if m.second == 0 {
		return 0
	}
	m.advance(now)
	var sum int64
	for _, n := range m.counts {
		sum += n
	}
	return sum / min(meterWindowSeconds, m.second-m.firstSecond+1)
}
