package shardmove

import (
	"time"
)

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
