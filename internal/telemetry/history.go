package telemetry

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"holdfast/internal/wait"
)

const (
	// SampleInterval is the period that one Sample covers.
	SampleInterval = 10 * time.Second
	// maxSamples is the number of samples that are retained. Together they cover one hour.
	maxSamples = 360
)

// Sample holds the S3 request statistics for one interval. Samples from different nodes can be
// added together if they have the same timestamp.
type Sample struct {
	At       time.Time `json:"at"` // end of the interval; a multiple of SampleInterval
	Requests int64     `json:"requests"`
	Rejected int64     `json:"rejected"` // status 4xx
	Failed   int64     `json:"failed"`   // status 5xx
	Received int64     `json:"received_bytes"`
	Sent     int64     `json:"sent_bytes"`
	Latency  []int64   `json:"latency"` // request counts per latency bucket, plus an overflow bucket
	// Operations breaks down the counts by operation, omitting operations that had no requests.
	// Older releases do not set this field.
	Operations map[string]Counts `json:"operations,omitempty"`
}

// Counts holds the total number of requests, and the numbers that were rejected (status 4xx) or
// failed (status 5xx).
type Counts struct {
	Requests int64 `json:"requests"`
	Rejected int64 `json:"rejected,omitempty"`
	Failed   int64 `json:"failed,omitempty"`
}

// Add adds the counts in other to s, except for Operations.
func (s *Sample) Add(other *Sample) {
	s.Requests, s.Rejected, s.Failed = s.Requests+other.Requests, s.Rejected+other.Rejected, s.Failed+other.Failed
	s.Received, s.Sent = s.Received+other.Received, s.Sent+other.Sent
	for i := range min(len(s.Latency), len(other.Latency)) {
		s.Latency[i] += other.Latency[i]
	}
}

// Quantile estimates the q-quantile of the request latency in seconds. It returns 0 if there were
// no requests.
func (s *Sample) Quantile(q float64) float64 {
	var all int64
	for _, n := range s.Latency {
		all += n
	}
	wanted, below := q*float64(all), int64(0)
	for i, n := range s.Latency {
		if n > 0 && float64(below+n) >= wanted {
			from, to := 0.0, latencyBuckets[min(i, len(latencyBuckets)-1)]
			if i > 0 {
				from = latencyBuckets[i-1]
			}
			return from + (to-from)*(wanted-float64(below))/float64(n)
		}
		below += n
	}
	return 0
}

// history holds the samples of the last hour.
type history struct {
	mu         sync.Mutex
	prevTotals Sample // cumulative totals at the last sample
	samples    []Sample
}

// History returns the samples of the last hour, oldest first.
func (m *Metrics) History() []Sample {
	m.history.mu.Lock()
	defer m.history.mu.Unlock()
	return slices.Clone(m.history.samples)
}

// RecordHistory takes a sample every SampleInterval until ctx is done.
func (m *Metrics) RecordHistory(ctx context.Context) {
	m.takeSample(time.Time{})
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-time.After(wait.NextTick(SampleInterval)):
			m.takeSample(now.Round(SampleInterval))
		}
	}
}

// takeSample records the change in the totals since the previous call. If timestamp is zero, it
// only sets the baseline.
func (m *Metrics) takeSample(timestamp time.Time) {
	m.load.takeSample()
	now := m.requests.totals()
	m.history.mu.Lock()
	defer m.history.mu.Unlock()
	former := m.history.prevTotals
	m.history.prevTotals = now
	if timestamp.IsZero() {
		return
	}
	s := Sample{
		At: timestamp.UTC(), Requests: now.Requests - former.Requests, Rejected: now.Rejected - former.Rejected, Failed: now.Failed - former.Failed,
		Received: now.Received - former.Received, Sent: now.Sent - former.Sent, Latency: make([]int64, len(now.Latency)),
	}
	for i := range s.Latency {
		s.Latency[i] = now.Latency[i] - former.Latency[i]
	}
	s.Operations = map[string]Counts{}
	for op, c := range now.Operations {
		if f := former.Operations[op]; c != f {
			s.Operations[op] = Counts{c.Requests - f.Requests, c.Rejected - f.Rejected, c.Failed - f.Failed}
		}
	}
	if m.history.samples = append(m.history.samples, s); len(m.history.samples) > maxSamples {
		m.history.samples = slices.Delete(m.history.samples, 0, 1)
	}
}

// totals returns the sum of all series.
func (r *requestCollector) totals() Sample {
	s := Sample{Latency: make([]int64, len(latencyBuckets)+1), Operations: map[string]Counts{}}
	seen := map[string]bool{} // All series of an operation share the byte and latency counters.
	for k, c := range *r.known.Load() {
		n := int64(readMetric(c.count).GetCounter().GetValue())
		op := s.Operations[k.op]
		s.Requests, op.Requests = s.Requests+n, op.Requests+n
		switch {
		case k.code >= 500:
			s.Failed, op.Failed = s.Failed+n, op.Failed+n
		case k.code >= 400:
			s.Rejected, op.Rejected = s.Rejected+n, op.Rejected+n
		}
		s.Operations[k.op] = op
		if seen[k.op] {
			continue
		}
		seen[k.op] = true
		s.Received += int64(readMetric(c.received).GetCounter().GetValue())
		s.Sent += int64(readMetric(c.sent).GetCounter().GetValue())
		h := readMetric(c.latency.(prometheus.Metric)).GetHistogram()
		below := uint64(0)
		for i, b := range h.GetBucket() {
			s.Latency[i] += int64(b.GetCumulativeCount() - below) //nolint:gosec // counts are small
			below = b.GetCumulativeCount()
		}
		s.Latency[len(latencyBuckets)] += int64(h.GetSampleCount() - below) //nolint:gosec // counts are small
	}
	return s
}

func readMetric(m prometheus.Metric) *dto.Metric {
	var d dto.Metric
	_ = m.Write(&d) // fails only for invalid labels, which are rejected at creation
	return &d
}
