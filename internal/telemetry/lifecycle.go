package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Lifecycle holds statistics about the bucket lifecycle rules that this process has applied since
// it started.
type Lifecycle struct {
	Scanned  int64     // versions and uploads scanned
	Expired  int64     // current versions expired
	Removed  int64     // noncurrent versions removed
	Markers  int64     // delete markers removed
	Aborted  int64     // uploads aborted
	Locked   int64     // versions retained by object lock
	Changed  int64     // skipped because of a concurrent change
	Failed   int64     // failed actions, which the next scan retries
	Walks    int64     // completed scans, each of one group
	LastWalk time.Time // end of the last completed scan, or zero
}

func lifecycleCollector(read func() Lifecycle) prometheus.Collector {
	s := newSnapshotCollector(nil, []metricSpec{
		{"lifecycle_scanned_total", "Versions and uploads examined by lifecycle scans.", prometheus.CounterValue},
		{"lifecycle_expired_total", "Current versions that a lifecycle rule deleted or replaced with a delete marker.", prometheus.CounterValue},
		{"lifecycle_noncurrent_removed_total", "Noncurrent versions that a lifecycle rule removed.", prometheus.CounterValue},
		{"lifecycle_markers_removed_total", "Expired delete markers removed by a lifecycle rule.", prometheus.CounterValue},
		{"lifecycle_uploads_aborted_total", "Incomplete multipart uploads aborted by a lifecycle rule.", prometheus.CounterValue},
		{"lifecycle_locked_total", "Versions that object lock protected from a lifecycle rule, counted in every scan.", prometheus.CounterValue},
		{"lifecycle_changed_total", "Lifecycle actions skipped because of a concurrent change.", prometheus.CounterValue},
		{"lifecycle_failed_total", "Lifecycle actions that failed and will be retried in the next scan.", prometheus.CounterValue},
		{"lifecycle_walks_total", "Completed lifecycle scans, each covering one metadata group.", prometheus.CounterValue},
		{"lifecycle_last_walk_timestamp_seconds", "Unix time at which the last lifecycle scan on this node completed, or 0 if none has since startup.", prometheus.GaugeValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		l := read()
		last := 0.0
		if !l.LastWalk.IsZero() {
			last = float64(l.LastWalk.Unix())
		}
		for i, v := range []float64{float64(l.Scanned), float64(l.Expired), float64(l.Removed), float64(l.Markers), float64(l.Aborted),
			float64(l.Locked), float64(l.Changed), float64(l.Failed), float64(l.Walks), last} {
			emit(i, v)
		}
	}
	return s
}
