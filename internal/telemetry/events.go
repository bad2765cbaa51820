package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Events holds the delivery statistics for an event target. It covers only the metadata groups for
// which this node is the leader.
type Events struct {
	// Delivered and Dropped count events. Failed counts failed delivery attempts.
	Delivered, Failed, Dropped uint64
	Backlog                    uint64        // undelivered events
	Behind                     time.Duration // age of the oldest undelivered event
	Refused                    uint64        // counter; versions that cannot be replicated
}

func eventsCollector(read func() map[string]Events) prometheus.Collector {
	s := newSnapshotCollector([]string{"target"}, []metricSpec{
		{"events_delivered_total", "Events delivered to the target.", prometheus.CounterValue},
		{"events_failed_total", "Delivery attempts that failed and were retried.", prometheus.CounterValue},
		{"events_dropped_total", "Events that were never delivered because the backlog was full or the target was removed.", prometheus.CounterValue},
		{"events_backlog", "Undelivered events for the target in the groups that this node leads.", prometheus.GaugeValue},
		{"events_backlog_seconds", "Age of the oldest undelivered event for the target.", prometheus.GaugeValue},
		{"replication_failed_total", "Versions that can never be replicated to the target, such as those encrypted with SSE-C.", prometheus.CounterValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		for target, e := range read() {
			for i, v := range []float64{float64(e.Delivered), float64(e.Failed), float64(e.Dropped), float64(e.Backlog), e.Behind.Seconds(), float64(e.Refused)} {
				emit(i, v, target)
			}
		}
	}
	return s
}
