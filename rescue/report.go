package rescue

import (
	"slices"
	"sync"
	"time"
)

// Count holds the number of object versions in a category and their total size.
type Count struct {
	Versions int64 `json:"versions"`
	Bytes    int64 `json:"bytes"`
}

func (c *Count) add(e *Entry) {
	c.Versions++
	c.Bytes += int64(e.Size)
}

// MissingDrive is a drive that belongs to the cluster but was not passed to the rescue.
type MissingDrive struct {
	ID   string `json:"id"`
	Path string `json:"path"`
	Node string `json:"node"`
}

// UsedBackup is a metadata backup from which a group was read.
type UsedBackup struct {
	Group uint32    `json:"group"`
	Taken time.Time `json:"taken"`
	Path  string    `json:"path"`
}

// History describes a history of the metadata other than the current one. It results from a recovery,
// or from copies of drives that ran separately.
type History struct {
	Name string `json:"name"`
	// Location is where its versions were saved. It is empty if the run has no target.
	Location string `json:"location,omitempty"`
	// Groups lists the affected metadata groups, and Drives the paths on which the history was found.
	Groups []uint32 `json:"groups,omitempty"`
	Drives []string `json:"drives,omitempty"`
	// States and Problems are as in Report, and cover the versions that the current history lacks.
	States   map[State]Count `json:"states,omitempty"`
	Problems []Entry         `json:"problems,omitempty"`
}

// Report is the result of a run.
type Report struct {
	Cluster string          `json:"cluster"`
	States  map[State]Count `json:"states"`
	// WithoutLock is the number of versions that were recovered without their object lock settings.
	WithoutLock int64 `json:"without_lock,omitempty"`
	// Problems lists the versions that could not be recovered or decrypted, or that lost their
	// object lock settings. It holds only the first maxProblems entries.
	Problems []Entry `json:"problems,omitempty"`
	// PreviouslyRecovered counts the versions that earlier runs had already recovered.
	PreviouslyRecovered Count `json:"before"`
	// MissingDrives lists the cluster's drives that were not passed to the rescue.
	MissingDrives []MissingDrive `json:"missing_drives,omitempty"`
	// LostGroups lists the metadata groups that have no usable replica on any drive. The names of
	// their objects are lost.
	LostGroups []uint32 `json:"lost_groups,omitempty"`
	// DamagedGroups lists the groups whose latest state is not intact on any available drive. Some
	// of their versions may be missing or outdated, and deleted versions may reappear.
	DamagedGroups []uint32 `json:"damaged_groups,omitempty"`
	// MinorityGroups lists the groups for which a majority of the Raft logs is missing or damaged.
	// Their most recent changes may be missing.
	MinorityGroups []uint32 `json:"minority_groups,omitempty"`
	// SupersededGroups lists the MinorityGroups for which the drives hold only a history that the
	// cluster has replaced.
	SupersededGroups []uint32 `json:"superseded_groups,omitempty"`
	// Histories lists the other histories. Their versions are not counted in the other fields.
	Histories []History `json:"histories,omitempty"`
	// Backups lists the metadata backups that were needed.
	Backups []UsedBackup `json:"backups,omitempty"`
	// Unnamed is the number of objects and parts whose shards were found, but whose metadata group
	// is lost.
	Unnamed int64 `json:"unnamed"`
	// Notes describes other problems with the drives.
	Notes []string `json:"notes,omitempty"`
}

// maxProblems is the maximum length of Report.Problems.
const maxProblems = 100

// IsComplete reports whether every version was fully recovered, and belongs to one history.
func (r *Report) IsComplete() bool {
	for _, s := range []State{Sealed, Damaged, Lost, NotImported, Refused} {
		if r.States[s].Versions > 0 {
			return false
		}
	}
	return r.WithoutLock == 0 && len(r.LostGroups)+len(r.DamagedGroups)+len(r.MinorityGroups)+len(r.Histories) == 0
}

func (r *Report) add(e *Entry) {
	if r.States == nil {
		r.States = map[State]Count{}
	}
	c := r.States[e.State]
	c.add(e)
	r.States[e.State] = c
	partly := e.State == Recovered && e.Reason != ""
	if partly {
		r.WithoutLock++
	}
	if (partly || e.State != Recovered && e.State != Deleted) && len(r.Problems) < maxProblems {
		r.Problems = append(r.Problems, *e)
	}
}

// Progress describes how much of a run is done.
type Progress struct {
	Total, Done Count
	// Remaining is the estimated time to completion, or 0 if there is no estimate yet.
	Remaining time.Duration
}

// progressMeter tracks the progress of a run.
type progressMeter struct {
	mu      sync.Mutex
	start   time.Time
	p       Progress
	skipped Count // recovered by earlier runs; excluded from the rate
}

const (
	// versionOverheadBytes is the fixed cost of processing one version, expressed as an equivalent
	// number of bytes. It is used to estimate the remaining time.
	versionOverheadBytes = 64 << 10
	minEstimateTime      = 3 * time.Second
)

func (m *progressMeter) recordDone(e *Entry, skipped bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.p.Done.add(e)
	if skipped {
		m.skipped.add(e)
	}
}

func (m *progressMeter) progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	work := func(c Count) float64 { return float64(c.Bytes + versionOverheadBytes*c.Versions) }
	p, took := m.p, time.Since(m.start)
	if done := work(p.Done) - work(m.skipped); took > minEstimateTime && done > 0 {
		p.Remaining = time.Duration(float64(took) * (work(p.Total) - work(p.Done)) / done)
	}
	return p
}

func sortProblems(problems []Entry) {
	slices.SortStableFunc(problems, func(a, b Entry) int { return slices.Compare([]string{a.Bucket, a.Key}, []string{b.Bucket, b.Key}) })
}
