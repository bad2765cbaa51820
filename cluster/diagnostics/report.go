package diagnostics

import (
	"cmp"
	"slices"
	"time"
)

// Report holds the results of a speed test. Rates are in bytes per second. If a result's Error
// field is set, its measurements are invalid unless documented otherwise.
type Report struct {
	CPUs    []CPUResult    `json:"cpus,omitempty"`
	Drives  []DriveResult  `json:"drives,omitempty"`
	Links   []LinkResult   `json:"links,omitempty"`
	Objects *ObjectsResult `json:"objects,omitempty"`
	Skipped []Skipped      `json:"skipped,omitempty"`
}

// Add adds the results of another step to r.
func (r *Report) Add(step Report) {
	r.CPUs, r.Drives, r.Links = append(r.CPUs, step.CPUs...), append(r.Drives, step.Drives...), append(r.Links, step.Links...)
	r.Objects = cmp.Or(step.Objects, r.Objects)
	for _, s := range step.Skipped {
		if !r.isSkipped(s.Subject) {
			r.Skipped = append(r.Skipped, s)
		}
	}
}

func (r *Report) isSkipped(subject string) bool {
	return slices.ContainsFunc(r.Skipped, func(s Skipped) bool { return s.Subject == subject })
}

// nodeSubject returns the Skipped.Subject of a node.
func nodeSubject(name string) string { return "node " + name }

// Skipped describes a node, drive or step that was not measured.
type Skipped struct {
	Subject string `json:"subject"`
	Reason  string `json:"reason"`
}

// CPUResult holds the rate at which one thread of a node computes MD5.
type CPUResult struct {
	Node  string `json:"node"`
	Rate  int64  `json:"bytes_per_second"`
	Error string `json:"error,omitempty"`
}

// DriveResult holds the speed of one drive (see drive.Speed).
type DriveResult struct {
	Node       string        `json:"node"`
	ID         string        `json:"id"`
	Path       string        `json:"path"`
	Metadata   bool          `json:"metadata,omitempty"`
	Rotational bool          `json:"rotational,omitempty"`
	Write      int64         `json:"write_bytes_per_second"`
	Read       int64         `json:"read_bytes_per_second"`
	Sync       time.Duration `json:"sync_ns"`
	Error      string        `json:"error,omitempty"`
}

// Name returns the drive's name in the form that commands accept.
func (d *DriveResult) Name() string { return d.Node + ":" + d.Path }

// LinkResult holds the speed of the network from one node to another.
type LinkResult struct {
	From      string        `json:"from"`
	To        string        `json:"to"`
	RoundTrip time.Duration `json:"round_trip_ns"`
	// Rate is 0 if the link was not measured. In a large cluster, each node sends to only a subset
	// of its peers.
	Rate  int64  `json:"bytes_per_second"`
	Error string `json:"error,omitempty"`
}

// ObjectsResult holds the speed of PUT and GET.
type ObjectsResult struct {
	// DataShards and ParityShards describe the cluster's erasure coding scheme.
	DataShards   int `json:"data_shards"`
	ParityShards int `json:"parity_shards"`
	// Put and Get are the combined rates of all nodes.
	Put   int64          `json:"put_bytes_per_second"`
	Get   int64          `json:"get_bytes_per_second"`
	Nodes []NodeRequests `json:"nodes"`
}

// NodeRequests describes the requests that one node served. If Error is set, the other fields cover
// the requests before the error.
type NodeRequests struct {
	Node string   `json:"node"`
	Put  Requests `json:"put"`
	Get  Requests `json:"get"`
	// Commit is the median time that a PUT spent committing metadata.
	Commit time.Duration `json:"commit_ns"`
	// CPUBusy is the fraction of the node's CPU time that was in use during the PUTs.
	CPUBusy float64 `json:"cpu_busy"`
	Error   string  `json:"error,omitempty"`
}

// Requests describes the successful requests of one kind.
type Requests struct {
	Count   int           `json:"count"`
	Bytes   int64         `json:"bytes"`
	Elapsed time.Duration `json:"elapsed_ns"`
	Median  time.Duration `json:"median_ns"`
}

// median returns the middle value, or zero if there are no values.
func median[T cmp.Ordered](values []T) (middle T) {
	if len(values) == 0 {
		return middle
	}
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
