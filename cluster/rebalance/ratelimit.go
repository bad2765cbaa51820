package rebalance

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/wait"
)

// rateLimiter is a token bucket whose rate can change at any time. Its capacity is one second of
// tokens.
type rateLimiter struct {
	rate func() int64 // bytes per second

	mu     sync.Mutex
	tokens float64 // negative if tokens are reserved in advance
	last   time.Time
}

// waitN blocks until n bytes may be transferred.
func (p *rateLimiter) waitN(ctx context.Context, n int) error {
	return wait.Sleep(ctx, p.reserve(n))
}

func (p *rateLimiter) reserve(n int) time.Duration {
	rate := float64(max(1, p.rate()))
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	// The bucket starts full, because last is initially the zero time.
	p.tokens = min(rate, p.tokens+rate*max(0, now.Sub(p.last).Seconds()))
	p.last = now
	p.tokens -= float64(n)
	if p.tokens >= 0 {
		return 0
	}
	return time.Duration(-p.tokens / rate * float64(time.Second))
}

// meterWindowSeconds is the length of the window over which the transfer rate is averaged.
const meterWindowSeconds = 30

// rateMeter measures a transfer rate using one bucket per second.
type rateMeter struct {
	counts      [meterWindowSeconds]int64
	second      int64 // Unix time of the newest bucket
	firstSecond int64 // Unix time of the first sample
}

func (m *rateMeter) add(now time.Time, n int64) {
	m.advance(now)
	m.counts[m.second%meterWindowSeconds] += n
}

func (m *rateMeter) advance(now time.Time) {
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

// rate returns the average bytes per second over the window, or since the first sample if that is
// more recent.
func (m *rateMeter) rate(now time.Time) int64 {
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
