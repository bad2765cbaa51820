package telemetry

import (
	"log/slog"
	"maps"
	"testing"
	"time"
)

// A sample covers all operations and codes since the previous sample.
func TestSamplesCoverOneInterval(t *testing.T) {
	m, err := New(Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	m.Observe("GetObject", 200, 0.003, 0, 1000)
	m.takeSample(time.Time{})
	m.Observe("GetObject", 200, 0.003, 0, 100)
	m.Observe("GetObject", 404, 0.003, 0, 10)
	m.Observe("PutObject", 500, 400, 7, 0)
	at := time.Unix(1_800_000_000, 0)
	m.takeSample(at)
	m.takeSample(at.Add(SampleInterval))
	h := m.History()
	if len(h) != 2 || h[1].Requests != 0 || !h[0].At.Equal(at) {
		t.Fatalf("samples: %+v", h)
	}
	if s := h[0]; s.Requests != 3 || s.Rejected != 1 || s.Failed != 1 || s.Received != 7 || s.Sent != 110 {
		t.Errorf("the first: %+v", s)
	}
	want := map[string]Counts{"GetObject": {Requests: 2, Rejected: 1}, "PutObject": {Requests: 1, Failed: 1}}
	if !maps.Equal(h[0].Operations, want) || len(h[1].Operations) != 0 {
		t.Errorf("by operation: %v, then %v", h[0].Operations, h[1].Operations)
	}
	if median, worst := h[0].Quantile(0.5), h[0].Quantile(0.99); median <= 0.0025 || median > 0.005 || worst != 300 {
		t.Errorf("median %v s, 99th percentile %v s", median, worst)
	}
	for i := range maxSamples {
		m.takeSample(at.Add(time.Duration(i+2) * SampleInterval))
	}
	if h = m.History(); len(h) != maxSamples || h[0].Requests != 0 {
		t.Errorf("%d samples are kept, the first with %d requests", len(h), h[0].Requests)
	}
}
