// Package latency provides a latency histogram that is cheap enough to update on every disk
// operation.
package latency

import (
	"sync/atomic"
	"time"
)

const numBounds = 15

// Bounds holds the inclusive upper bounds of the buckets. They range from the latency of a page
// cache hit to the latency of a call that is about to time out.
var Bounds = [numBounds]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// Histogram counts durations. The zero value is ready for concurrent use.
type Histogram struct {
	counts [numBounds + 1]atomic.Int64
	sum    atomic.Int64
}

// Observe records one duration.
func (h *Histogram) Observe(d time.Duration) {
	i := 0
	for i < numBounds && d > Bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(d))
}

// Snapshot returns the current counts.
func (h *Histogram) Snapshot() Snapshot {
	s := Snapshot{Sum: time.Duration(h.sum.Load())}
	for i := range h.counts {
		s.Counts[i] = h.counts[i].Load()
	}
	return s
}

// Snapshot holds the counts of a Histogram. Snapshots are sent between nodes as JSON, so Bounds
// must not change.
type Snapshot struct {
	// Counts has one entry per bound, followed by an overflow entry for longer durations.
	Counts [numBounds + 1]int64 `json:"counts"`
	Sum    time.Duration        `json:"sum_ns"`
}

// Count returns the number of durations.
func (s Snapshot) Count() int64 { return s.CountAbove(-1) }

// CountAbove returns the number of durations in the buckets that lie entirely above limit. The
// result is exact if limit is one of Bounds.
func (s Snapshot) CountAbove(limit time.Duration) (n int64) {
	for i, count := range s.Counts {
		if limit < 0 || i > 0 && Bounds[i-1] >= limit {
			n += count
		}
	}
	return n
}

// Mean returns the mean duration, or 0 if the snapshot is empty.
func (s Snapshot) Mean() time.Duration { return s.Sum / time.Duration(max(1, s.Count())) }

// LowerQuartile returns the upper bound of the bucket that contains the 25th percentile. For the
// overflow bucket, it returns the highest bound.
func (s Snapshot) LowerQuartile() time.Duration {
	total, below := s.Count(), int64(0)
	for i, bound := range Bounds {
		if below += s.Counts[i]; 4*below >= total {
			return bound
		}
	}
	return Bounds[numBounds-1]
}

// Add returns the combined counts of s and other.
func (s Snapshot) Add(other Snapshot) Snapshot {
	for i := range s.Counts {
		s.Counts[i] += other.Counts[i]
	}
	s.Sum += other.Sum
	return s
}

// Since returns the difference between s and an earlier snapshot. If any count has decreased, the
// histogram was replaced in the meantime, and Since returns s unchanged.
func (s Snapshot) Since(earlier Snapshot) Snapshot {
	recent := Snapshot{Sum: s.Sum - earlier.Sum}
	for i := range s.Counts {
		if recent.Counts[i] = s.Counts[i] - earlier.Counts[i]; recent.Counts[i] < 0 {
			return s
		}
	}
	return recent
}

// Disk holds the latencies of one drive's system calls.
type Disk struct {
	Read  Snapshot `json:"read,omitzero"`
	Write Snapshot `json:"write,omitzero"`
	Sync  Snapshot `json:"sync,omitzero"`
}

// DiskOperations holds the names of the operations, in the order of Disk.Operations.
var DiskOperations = [3]string{"read", "write", "sync"}

// Operations returns the latencies of reads, writes and syncs.
func (d *Disk) Operations() [3]Snapshot { return [3]Snapshot{d.Read, d.Write, d.Sync} }

// Since returns the difference between d and an earlier snapshot of the same drive.
func (d *Disk) Since(earlier *Disk) Disk {
	return Disk{d.Read.Since(earlier.Read), d.Write.Since(earlier.Write), d.Sync.Since(earlier.Sync)}
}

// Round rounds d to at most three significant digits, for display.
func Round(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d >= 1000*unit && unit < time.Second {
		unit *= 10
	}
	return d.Round(unit)
}
