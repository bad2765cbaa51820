package operations

import (
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/metabackup"
	"holdfast/cluster/replicaplan"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/internal/telemetry"
)

// Progress is one node's report on its background work. It is sent between nodes as JSON.
type Progress struct {
	Version string `json:"version"`
	Healed  int64  `json:"healed"`
	Works   bool   `json:"works"` // the node runs repair, so it is not a front node
	Moves   bool   `json:"moves"` // the node runs rebalancing
	// Idle is set if the node has no pending repairs, no corrupt drives, and no lost shards that a
	// scrub has yet to identify.
	Idle bool `json:"idle"`
	// Losses is set if the node's drives have lost shards that a scrub has yet to identify.
	Losses bool `json:"losses,omitempty"`
	// MostDamaged is the largest number of bad shards that the node has found in unrepaired data.
	MostDamaged int `json:"most_damaged,omitempty"`
	// number of drives in use that this node cannot reach
	Unreached int                       `json:"unreached,omitempty"`
	Repair    RepairStatus              `json:"repair"`
	Rebalance RebalanceStatus           `json:"rebalance"`
	Reencode  ReencodeReport            `json:"reencode,omitzero"`
	Layout    uint64                    `json:"layout,omitempty"`  // layout version that rebalancing is using
	Leaving   map[string]DrainRemainder `json:"leaving,omitempty"` // keyed by drive ID
	Scrub     NodeScrub                 `json:"scrub"`
	Condition
}

// Condition holds the information about a node's health that is not covered by the status of its
// open drives or of its background work.
type Condition struct {
	// Started is when the process started. It is zero for releases that do not report it.
	Started time.Time `json:"started,omitzero"`
	// Unopened lists the data directories that could not be opened, or that were closed because
	// they ran out of space.
	Unopened []UnopenedDrive `json:"unopened,omitempty"`
	// Corrupt lists the drives whose metadata is corrupt and awaiting repair.
	Corrupt []CorruptDrive `json:"corrupt,omitempty"`
	// DrivesWithLosses lists the IDs of the drives that have lost shards that a scrub has yet to
	// identify. Releases before 0.5.0 report only Progress.Losses.
	DrivesWithLosses []string `json:"drives_with_losses,omitempty"`
	// Unverified lists the drives that have not been checked for missing shards since they were opened,
	// or since the recoveries whose digest is Recoveries.
	Unverified []id.Drive `json:"unverified,omitempty"`
	Recoveries string     `json:"recoveries,omitempty"`
	// Problems lists the node's problems. Trouble repeats them as text, for release 0.4.0 and earlier.
	Problems health.List `json:"health,omitempty"`
	Trouble  []string    `json:"problems,omitempty"`
	// Jobs describes the node's background jobs.
	Jobs []jobs.Status `json:"jobs,omitempty"`
	// RootDigest identifies the node's root credentials. It is keyed with the cluster's root key.
	RootDigest string `json:"root_digest,omitempty"`
	// Notes are cleanup tasks for the operator that do not affect the node's health.
	Notes []string `json:"notes,omitempty"`
	// Backups is nil for releases without metadata backups.
	Backups *metabackup.Report `json:"backups,omitempty"`
	// Load holds recent latencies and CPU use. It is nil for a node that has just started.
	Load *telemetry.Load `json:"load,omitempty"`
}

// UnopenedDrive is a data directory whose drive is not open.
type UnopenedDrive struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
	// Advice explains how to fix the problem. If it is empty, the default advice for a failing disk
	// applies.
	Advice string `json:"advice,omitempty"`
}

// CorruptDrive is a drive whose metadata is awaiting repair.
type CorruptDrive struct {
	ID     string `json:"id,omitempty"`
	Path   string `json:"path"`
	Reason string `json:"reason"` // why the repair has not happened yet
}

// DrainRemainder counts the shards, bytes and replicas that still have to be moved off a drive. It
// covers only the groups that the reporting node leads.
type DrainRemainder struct {
	Shards   int64 `json:"shards"`
	Bytes    int64 `json:"bytes"`
	Replicas int64 `json:"replicas"`
}

// Progress returns this node's report.
func (o *Operator) Progress() Progress {
	p := Progress{Version: o.cfg.Version, Unreached: countUnreachableDrives(o.cfg.Layout.View())}
	if o.cfg.Condition != nil {
		p.Condition = o.cfg.Condition()
		p.Trouble = append(p.Trouble, p.Problems.Texts(func(health.Problem) bool { return true })...)
	}
	if o.cfg.Healed != nil {
		p.Healed = o.cfg.Healed()
	}
	if o.cfg.Repair != nil {
		st := o.cfg.Repair.Stats()
		if lost := o.hasLostShards.Load(); lost != nil {
			p.Losses = (*lost)()
		}
		p.Works, p.Idle = true, o.cfg.Repair.Idle() && !p.Losses && len(p.Corrupt)+len(p.Unverified) == 0
		p.Repair = RepairStatus{Queued: st.Queued, LostData: st.Lost, DisputedData: st.Disputed, Rebuilt: st.Rebuilt, Failed: st.Failed, Garbage: st.Garbage, Reclaimed: st.Reclaimed, Orphans: st.Orphans}
		p.Repair.RebuiltBytes, p.Repair.LeftBytes, p.Repair.BytesPerSecond = st.RebuiltBytes, st.QueuedBytes, st.BytesPerSecond
		p.Repair.UnavailableData, p.MostDamaged = st.Unavailable, st.MostDamaged
		p.Scrub = o.localScrubStatus()
	}
	if o.cfg.Rebalance == nil {
		return p
	}
	r := o.cfg.Rebalance.Progress()
	p.Moves = true
	p.Rebalance = RebalanceStatus{
		Paused: r.Paused, LimitPerNode: r.Limit, Surveyed: r.Surveyed, Scanned: r.Scanned, MovedShards: r.MovedShards, MovedBytes: r.MovedBytes,
		LeastBytes: r.MinBytes, LeftShards: r.LeftShards, LeftBytes: r.LeftBytes, WaitingShards: r.WaitingShards, CrowdedData: r.Crowded,
		BytesPerSecond: r.BytesPerSecond,
	}
	p.Reencode = ReencodeReport{BytesPerSecond: r.Reencode.BytesPerSecond, Waiting: r.Reencode.Waiting, Failed: r.Reencode.Failed, LastError: r.Reencode.LastError}
	p.Reencode.NoSpace, p.Reencode.TooFewDrives = r.Reencode.NoSpace, r.Reencode.TooFewDrives
	p.Layout = r.Layout
	p.Leaving = make(map[string]DrainRemainder, len(r.Drives))
	for d, l := range r.Drives {
		p.Leaving[d.String()] = DrainRemainder{Shards: l.Shards, Bytes: l.Bytes}
	}
	if o.cfg.Replicas != nil {
		p.addReplicas(o.cfg.Replicas())
	}
	return p
}

func (p *Progress) addReplicas(r replicaplan.Progress) {
	p.Rebalance.Surveyed = p.Rebalance.Surveyed && r.Surveyed
	p.Rebalance.MovedReplicas, p.Rebalance.LeftReplicas = r.MovedReplicas, r.LeftReplicas
	for d, n := range r.Draining {
		left := p.Leaving[d.String()]
		left.Replicas = n
		p.Leaving[d.String()] = left
	}
}

func countUnreachableDrives(v *cluster.View) (drives int) {
	for i := range v.Drives {
		if d := &v.Drives[i]; isInUse(d) && !d.Alive {
			drives++
		}
	}
	return drives
}

// localScrubStatus returns the state of this node's scrub. The total amount of work is estimated
// from the number of shards on the local drives.
func (o *Operator) localScrubStatus() NodeScrub {
	// The counts are final only if no scrub was running before or after they were read.
	before, stats, now := o.cfg.Repair.ScrubProgress(), o.cfg.Repair.Stats(), o.cfg.Repair.ScrubProgress()
	if before.Running && !now.Running {
		now = before
	}
	s := NodeScrub{Node: o.cfg.Node.String(), Running: now.Running, Deep: now.Deep, Began: now.Began, Complete: stats.Scrubs, Last: stats.LastScrub, Resumed: stats.Resumed, Incomplete: stats.Incomplete,
		ScrubFindings: ScrubFindings{Verified: stats.Verified, Damaged: stats.Damaged, SilentlyCorrupt: stats.Inconsistent, Undecided: stats.Undecided, Unread: stats.Unread,
			Unrecoverable: stats.Unrecoverable, ReadObjects: stats.Objects.Read, DamagedObjects: stats.Objects.Damaged, ClosedObjects: stats.Objects.Closed, UnreadObjects: stats.Objects.Unread}}
	s.Overrun, s.LimitPerDrive, s.NeverDeep = now.Overrun, now.BytesPerSecond, !stats.HasDeepScrub
	v := o.cfg.Layout.View()
	for i := range v.Drives {
		if d := &v.Drives[i]; d.Local && d.Alive {
			s.Total += d.Status.Shards
		}
	}
	s.Done = int64(now.Done * float64(s.Total))
	return s
}
