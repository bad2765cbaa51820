package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Lifecycle holds the lifecycle stats of this process since it started.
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
	s := newSnapshot(nil, []column{
		{"lifecycle_scanned_total", "Versions and uploads that lifecycle walks looked at.", prometheus.CounterValue},
		{"lifecycle_expired_total", "Current versions that a lifecycle rule deleted or hid under a delete marker.", prometheus.CounterValue},
		{"lifecycle_noncurrent_removed_total", "Noncurrent versions that a lifecycle rule removed.", prometheus.CounterValue},
		{"lifecycle_markers_removed_total", "Delete markers that hid nothing, removed by a lifecycle rule.", prometheus.CounterValue},
		{"lifecycle_uploads_aborted_total", "Unfinished uploads that a lifecycle rule ended.", prometheus.CounterValue},
		{"lifecycle_locked_total", "Versions that object lock kept from a lifecycle rule, counted at each walk.", prometheus.CounterValue},
		{"lifecycle_changed_total", "What changed while a lifecycle rule was about to act, and was passed over.", prometheus.CounterValue},
		{"lifecycle_failed_total", "What a lifecycle rule could not do; the next walk tries again.", prometheus.CounterValue},
		{"lifecycle_walks_total", "Complete lifecycle walks, of one metadata group each.", prometheus.CounterValue},
		{"lifecycle_last_walk_timestamp_seconds", "Unix time of the end of the last complete lifecycle walk here; 0 for none since the start.", prometheus.GaugeValue},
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
