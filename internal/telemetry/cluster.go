package telemetry

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Drive holds the state of a drive at scrape time.
type Drive struct {
	ID, Path   string
	Out        bool // taken offline after an I/O error
	ReadOnly   bool // free space has dropped to the reserve
	Metadata   bool // holds metadata replicas and no shards
	TotalBytes int64
	FreeBytes  int64
	Shards     int64
	ReadErrors int64
	// ReclaimableBytes is the space of deleted data that the drive frees when it is needed.
	ReclaimableBytes int64
}

// Group holds the state of a metadata group, as seen by the most up-to-date local replica.
type Group struct {
	Number  uint32
	Leader  bool // a leader is known
	Term    uint64
	Applied uint64 // index of the last applied entry
	// StandbyLag is the largest lag of the group's standbys. It is 0 unless this node is the leader.
	StandbyLag time.Duration
}

// Repair holds the statistics for repair, scrubbing and garbage collection at scrape time. The
// counters start at zero when the process starts.
type Repair struct {
	// FullRedundancy is true if no shard is known to be missing.
	FullRedundancy bool
	Queued         int64         // data IDs awaiting repair, in all groups
	RebuiltShards  int64         // counter
	FailedRebuilds int64         // counter; failed rebuilds are retried
	ScrubbedShards int64         // counter
	DamagedShards  int64         // counter; corrupt or missing shards found by scrub
	WrongShards    int64         // counter; the damaged shards that were detected only by comparison with other shards
	LostData       int64         // data IDs with too few shards left
	UndecidedData  int64         // data IDs with inconsistent shards after the last scrub
	DamagedObjects int64         // found by the last deep scrub
	Scrubs         int64         // counter; completed scrubs
	LastScrub      time.Time     // end of the last completed scrub, or zero
	ScrubInterval  time.Duration // 0 if periodic scrubs are disabled
	GarbageData    int64         // data IDs awaiting garbage collection
	ReclaimedData  int64         // counter
	OrphanShards   int64         // counter; removed because no manifest references them
}

// snapshotCollector emits a fixed set of metrics. It reads the state only once per scrape, so that
// the values are consistent with each other.
type snapshotCollector struct {
	descs   []*prometheus.Desc
	collect func(emit func(metric int, value float64, labels ...string))
	kinds   []prometheus.ValueType
}

type metricSpec struct {
	name, help string
	kind       prometheus.ValueType
}

func newSnapshotCollector(labels []string, specs []metricSpec) *snapshotCollector {
	s := &snapshotCollector{}
	for _, c := range specs {
		s.descs = append(s.descs, prometheus.NewDesc("holdfast_"+c.name, c.help, labels, nil))
		s.kinds = append(s.kinds, c.kind)
	}
	return s
}

func (s *snapshotCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range s.descs {
		ch <- d
	}
}

func (s *snapshotCollector) Collect(ch chan<- prometheus.Metric) {
	s.collect(func(metric int, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(s.descs[metric], s.kinds[metric], value, labels...)
	})
}

func driveCollector(read func() []Drive) prometheus.Collector {
	s := newSnapshotCollector([]string{"drive", "path"}, []metricSpec{
		{"drive_up", "1 if the drive is online, 0 if it was taken offline after an I/O error.", prometheus.GaugeValue},
		{"drive_read_only", "1 if the drive is read-only because its free space has dropped to the reserve.", prometheus.GaugeValue},
		{"drive_total_bytes", "Size of the drive's file system.", prometheus.GaugeValue},
		{"drive_free_bytes", "Free bytes on the drive's file system.", prometheus.GaugeValue},
		{"drive_shards", "Shards on the drive.", prometheus.GaugeValue},
		{"drive_metadata", "1 if the drive is a metadata drive, 0 if it is a data drive.", prometheus.GaugeValue},
		{"drive_read_errors", "Distinct locations on the drive at which a read failed in the last 30 days.", prometheus.GaugeValue},
		{"drive_reclaimable_bytes", "Bytes of deleted data that the drive frees when it needs the space.", prometheus.GaugeValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		for _, d := range read() {
			emit(0, boolToFloat(!d.Out), d.ID, d.Path)
			emit(1, boolToFloat(d.ReadOnly), d.ID, d.Path)
			emit(2, float64(d.TotalBytes), d.ID, d.Path)
			emit(3, float64(d.FreeBytes), d.ID, d.Path)
			emit(4, float64(d.Shards), d.ID, d.Path)
			emit(5, boolToFloat(d.Metadata), d.ID, d.Path)
			emit(6, float64(d.ReadErrors), d.ID, d.Path)
			emit(7, float64(d.ReclaimableBytes), d.ID, d.Path)
		}
	}
	return s
}

func groupCollector(read func() []Group) prometheus.Collector {
	s := newSnapshotCollector([]string{"group"}, []metricSpec{
		{"group_leader", "1 if the metadata group has a leader.", prometheus.GaugeValue},
		{"group_term", "Raft term of the group.", prometheus.CounterValue},
		{"group_applied", "Index of the last entry that the group applied.", prometheus.CounterValue},
		{"group_standby_lag_seconds", "How far the slowest standby of the group is behind; 0 unless this node is the leader.", prometheus.GaugeValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		for _, g := range read() {
			number := strconv.FormatUint(uint64(g.Number), 10)
			emit(0, boolToFloat(g.Leader), number)
			emit(1, float64(g.Term), number)
			emit(2, float64(g.Applied), number)
			emit(3, g.StandbyLag.Seconds(), number)
		}
	}
	return s
}

func repairCollector(read func() Repair) prometheus.Collector {
	s := newSnapshotCollector(nil, []metricSpec{
		{"full_redundancy", "1 if no shard is known to be missing and no drive is offline.", prometheus.GaugeValue},
		{"repair_queue", "Data IDs waiting for repair.", prometheus.GaugeValue},
		{"repair_rebuilt_shards_total", "Shards rebuilt by repair.", prometheus.CounterValue},
		{"repair_failed_total", "Shard rebuilds that failed and will be retried.", prometheus.CounterValue},
		{"scrub_shards_total", "Shards read and verified by scrub.", prometheus.CounterValue},
		{"scrub_damaged_shards_total", "Corrupt or missing shards found by scrub.", prometheus.CounterValue},
		{"scrubs_total", "Completed scrubs.", prometheus.CounterValue},
		{"last_scrub_timestamp_seconds", "Unix time at which the last scrub completed, or 0 if none has since startup.", prometheus.GaugeValue},
		{"garbage_data", "Deleted data IDs whose shards have not been reclaimed yet.", prometheus.GaugeValue},
		{"reclaimed_data_total", "Deleted data IDs whose shards were reclaimed.", prometheus.CounterValue},
		{"orphan_shards_total", "Shards removed because no manifest references them.", prometheus.CounterValue},
		{"scrub_wrong_shards_total", "Silently corrupted shards that scrub found to be inconsistent with the other shards of their object.", prometheus.CounterValue},
		{"scrub_undecided_data", "Objects and parts with inconsistent shards for which the last scrub could not identify the corrupt ones.", prometheus.GaugeValue},
		{"scrub_damaged_objects", "Objects that failed checksum verification in the last deep scrub.", prometheus.GaugeValue},
		{"lost_data", "Objects and parts that are unreadable because too few shards remain.", prometheus.GaugeValue},
		{"scrub_interval_seconds", "Interval between periodic scrubs, or 0 if they are disabled.", prometheus.GaugeValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		r := read()
		last := 0.0
		if !r.LastScrub.IsZero() {
			last = float64(r.LastScrub.Unix())
		}
		for i, v := range []float64{boolToFloat(r.FullRedundancy), float64(r.Queued), float64(r.RebuiltShards), float64(r.FailedRebuilds),
			float64(r.ScrubbedShards), float64(r.DamagedShards), float64(r.Scrubs), last, float64(r.GarbageData),
			float64(r.ReclaimedData), float64(r.OrphanShards), float64(r.WrongShards), float64(r.UndecidedData), float64(r.DamagedObjects), float64(r.LostData),
			r.ScrubInterval.Seconds()} {
			emit(i, v)
		}
	}
	return s
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
