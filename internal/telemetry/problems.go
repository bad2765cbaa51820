package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"holdfast/internal/health"
)

// RegisterProblems adds the metric holdfast_problems. The read callback is called at each scrape. It
// returns nil if this node does not report the cluster's problems.
func (m *Metrics) RegisterProblems(read func() health.List) error {
	s := newSnapshotCollector([]string{"code", "severity"}, []metricSpec{
		{"problems", "Problems of the whole cluster, as listed by holdfast admin status.", prometheus.GaugeValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		problems := read()
		if problems == nil {
			return
		}
		// One series is always present, so that a healthy cluster differs from a missing report.
		counts := map[[2]string]float64{{string(health.RedundancyReduced), string(health.RedundancyReduced.Severity())}: 0}
		for _, p := range problems {
			counts[[2]string{string(p.Code), string(p.Severity)}]++
		}
		for labels, n := range counts {
			emit(0, n, labels[:]...)
		}
	}
	return m.registry.Register(s)
}
