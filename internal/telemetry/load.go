package telemetry

import (
	"cmp"
	"maps"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/internal/latency"
	"holdfast/internal/sysinfo"
)

const (
	// loadSamples is the number of samples retained. A Load covers the 20 to 30 seconds since the
	// oldest sample.
	loadSamples = 3
	// maxPeers limits the number of peers in a Load and the number of values of the peer label, not
	// counting otherPeers. Without a limit, the cluster-wide totals would grow quadratically with
	// the number of nodes.
	maxPeers   = 64
	otherPeers = "(others)"
)

// Latencies holds a node's cumulative latency histograms. Each covers the time since the component
// that it measures was opened.
type Latencies struct {
	Drives  []DriveLatency
	Peers   []PeerLatency
	Commits latency.Snapshot // metadata commands proposed by this node
}

// DriveLatency holds the latencies of a local drive.
type DriveLatency struct {
	ID, Path string
	latency.Disk
}

// PeerLatency holds the round-trip times to another node.
type PeerLatency struct {
	Name, Address string
	latency.Snapshot
}

// Load holds a node's recent measurements. It is sent between nodes as JSON.
type Load struct {
	Drives map[string]latency.Disk     `json:"drives,omitempty"` // by drive ID
	Peers  map[string]latency.Snapshot `json:"peers,omitempty"`  // by peer address; only the slowest
	// CPUUse is the average number of running threads, and CPUWait is the average number of threads
	// waiting for a CPU. Cores is the number of threads that can run Go code concurrently.
	CPUUse  float64 `json:"cpu_use"`
	CPUWait float64 `json:"cpu_wait"`
	Cores   int     `json:"cores"`
}

// loadMonitor exports the latency histograms, and samples them so that recent values can be
// reported without Prometheus.
type loadMonitor struct {
	drive, peer, commit, cpuWait *prometheus.Desc

	mu      sync.Mutex
	read    func() Latencies
	cpu     sysinfo.CPUMeter
	samples []loadSample // oldest first
}

type loadSample struct {
	Latencies
	at  time.Time
	cpu sysinfo.CPUTime
}

// RegisterLatencies exports the histograms that read returns, and enables Load. The read callback
// must not block.
func (m *Metrics) RegisterLatencies(read func() Latencies) error {
	l := &m.load
	l.mu.Lock()
	l.read = read
	l.mu.Unlock()
	l.drive = prometheus.NewDesc("holdfast_drive_operation_seconds", "Duration of the drive's read, write and sync system calls.", []string{"drive", "path", "operation"}, nil)
	l.peer = prometheus.NewDesc("holdfast_peer_round_trip_seconds", "Duration of this node's health checks of another node.", []string{"peer"}, nil)
	l.commit = prometheus.NewDesc("holdfast_metadata_commit_seconds", "Time to commit and apply a metadata command, including retries.", nil, nil)
	l.cpuWait = prometheus.NewDesc("holdfast_cpu_wait_seconds_total", "Time that the threads of the process were ready to run but had no CPU.", nil, nil)
	return m.registry.Register(l)
}

// measure returns the current totals. The caller must hold l.mu.
func (l *loadMonitor) measure() loadSample {
	return loadSample{l.read(), time.Now(), l.cpu.Read(os.DirFS("/"))}
}

func (l *loadMonitor) takeSample() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.read == nil {
		return
	}
	if l.samples = append(l.samples, l.measure()); len(l.samples) > loadSamples {
		l.samples = slices.Delete(l.samples, 0, 1)
	}
}

// Load returns the measurements of the last 20 to 30 seconds. It returns nil until RecordHistory
// has run for that long, because a starting node is always busy.
func (m *Metrics) Load() *Load {
	l := &m.load
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.samples) < loadSamples {
		return nil
	}
	now := l.measure()
	return now.since(&l.samples[0])
}

func (s *loadSample) since(earlier *loadSample) *Load {
	seconds := s.at.Sub(earlier.at).Seconds()
	load := &Load{
		Drives: map[string]latency.Disk{}, Peers: map[string]latency.Snapshot{}, Cores: runtime.GOMAXPROCS(0),
		CPUUse: (s.cpu.Running - earlier.cpu.Running).Seconds() / seconds, CPUWait: (s.cpu.Waiting - earlier.cpu.Waiting).Seconds() / seconds,
	}
	drives, peers := map[string]latency.Disk{}, map[string]latency.Snapshot{}
	for i := range earlier.Drives {
		drives[earlier.Drives[i].ID] = earlier.Drives[i].Disk
	}
	for i := range earlier.Peers {
		peers[earlier.Peers[i].Address] = earlier.Peers[i].Snapshot
	}
	for i := range s.Drives {
		before := drives[s.Drives[i].ID]
		load.Drives[s.Drives[i].ID] = s.Drives[i].Since(&before)
	}
	for i := range s.Peers {
		load.Peers[s.Peers[i].Address] = s.Peers[i].Since(peers[s.Peers[i].Address])
	}
	fastestFirst := slices.SortedFunc(maps.Keys(load.Peers), func(a, b string) int { return cmp.Compare(load.Peers[a].Mean(), load.Peers[b].Mean()) })
	for _, address := range fastestFirst[:max(0, len(fastestFirst)-maxPeers)] {
		delete(load.Peers, address)
	}
	return load
}

// Describe implements prometheus.Collector.
func (l *loadMonitor) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{l.drive, l.peer, l.commit, l.cpuWait} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (l *loadMonitor) Collect(ch chan<- prometheus.Metric) {
	l.mu.Lock()
	s := l.measure()
	l.mu.Unlock()
	for i := range s.Drives {
		d := &s.Drives[i]
		for op, snapshot := range d.Operations() {
			ch <- constHistogram(l.drive, snapshot, d.ID, d.Path, latency.DiskOperations[op])
		}
	}
	slices.SortFunc(s.Peers, func(a, b PeerLatency) int { return cmp.Compare(a.Name, b.Name) })
	peers := map[string]latency.Snapshot{} // two nodes can have the same name
	for i := range s.Peers {
		name := s.Peers[i].Name
		if i >= maxPeers {
			name = otherPeers
		}
		peers[name] = peers[name].Add(s.Peers[i].Snapshot)
	}
	for name, snapshot := range peers {
		ch <- constHistogram(l.peer, snapshot, name)
	}
	ch <- constHistogram(l.commit, s.Commits)
	ch <- prometheus.MustNewConstMetric(l.cpuWait, prometheus.CounterValue, s.cpu.Waiting.Seconds())
}

func constHistogram(desc *prometheus.Desc, s latency.Snapshot, labels ...string) prometheus.Metric {
	buckets, below := make(map[float64]uint64, len(latency.Bounds)), int64(0)
	for i, bound := range latency.Bounds {
		below += s.Counts[i]
		buckets[bound.Seconds()] = uint64(below) //nolint:gosec // counts are not negative
	}
	metric, err := prometheus.NewConstHistogram(desc, uint64(s.Count()), s.Sum.Seconds(), buckets, labels...) //nolint:gosec // as above
	if err != nil {                                                                                           // a label is not valid UTF-8
		return prometheus.NewInvalidMetric(desc, err)
	}
	return metric
}
