package operate

import (
	"time"

	"holdfast/cluster"
	"holdfast/cluster/repair"
)

// Progress is what one node says of its own work. It travels as JSON.
type Progress struct {
	Version   string          `json:"version"`
	Healed    int64           `json:"healed"`
	Works     bool            `json:"works"`               // it repairs: it is no front
	Moves     bool            `json:"moves"`               // it rebalances
	Idle      bool            `json:"idle"`                // nothing to repair in the groups led there, no shards lost that are not known yet, and no drive corrupt
	Losses    bool            `json:"losses,omitempty"`    // its drives have lost shards that no scrub has found yet
	Unreached int             `json:"unreached,omitempty"` // drives in use that it considers down: each node finds that out by itself
	Repair    RepairStatus    `json:"repair"`
	Rebalance RebalanceStatus `json:"rebalance"`
	Layout    uint64          `json:"layout,omitempty"`  // the layout's version that rebalancing goes by
	Leaving   map[string]Left `json:"leaving,omitempty"` // by drive
	Scrub     NodeScrub       `json:"scrub"`
	Condition
}

// Condition is what an operator has to know of a node besides its drives that are open and its work.
type Condition struct {
	// Started is when the process started; zero from a version that does not say.
	Started time.Time `json:"started,omitzero"`
	// Unopened are the data directories whose drives are not open, or closed down for want of room.
	Unopened []Unopened `json:"unopened,omitempty"`
	// Corrupt are the drives whose metadata is corrupt, and that wait for their repair.
	Corrupt []Corrupt `json:"corrupt,omitempty"`
	// Problems of the node, each with what to do about it.
	Problems []string `json:"problems,omitempty"`
	// Notes are cleanup tasks for the operator that do not affect the node's health.
	Notes []string `json:"notes,omitempty"`
}

// Unopened is a data directory whose drive is not open.
type Unopened struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
	// Advice is what to do about it; "" for what helps with a disk that fails.
	Advice string `json:"advice,omitempty"`
}

// Corrupt is a drive that waits for the repair of its metadata.
type Corrupt struct {
	Path   string `json:"path"`
	Reason string `json:"reason"` // why it waits
}

// Left is what is still to leave a drive, of the groups led at one node.
type Left struct {
	Shards   int64 `json:"shards"`
	Bytes    int64 `json:"bytes"`
	Replicas int64 `json:"replicas"`
}

// Progress is that of this node.
func (o *Operator) Progress() Progress {
	p := Progress{Version: o.cfg.Version, Unreached: unreached(o.cfg.Layout.View())}
	if o.cfg.Condition != nil {
		p.Condition = o.cfg.Condition()
	}
	if o.cfg.Healed != nil {
		p.Healed = o.cfg.Healed()
	}
	if o.cfg.Repair != nil {
		st := o.cfg.Repair.Stats()
		if lost := o.losses.Load(); lost != nil {
			p.Losses = (*lost)()
		}
		p.Works, p.Idle = true, o.cfg.Repair.Idle() && !p.Losses && len(p.Corrupt) == 0
		p.Repair = RepairStatus{Queued: st.Queued, LostData: st.Lost, DisputedData: st.Disputed, Rebuilt: st.Rebuilt, Failed: st.Failed, Garbage: st.Garbage, Reclaimed: st.Reclaimed, Orphans: st.Orphans}
		p.Scrub = o.scrubbing(st)
	}
	if o.cfg.Rebalance == nil {
		return p
	}
	r := o.cfg.Rebalance.Progress()
	p.Moves = true
	p.Rebalance = RebalanceStatus{
		Paused: r.Paused, LimitPerNode: r.Limit, Surveyed: r.Surveyed, Scanned: r.Scanned, MovedShards: r.MovedShards, MovedBytes: r.MovedBytes,
		LeastBytes: r.LeastBytes, LeftShards: r.LeftShards, LeftBytes: r.LeftBytes, WaitingShards: r.WaitingShards, CrowdedData: r.Crowded, MovedReplicas: r.MovedReplicas, LeftReplicas: r.LeftReplicas,
		BytesPerSecond: r.BytesPerSecond,
	}
	p.Layout = r.Layout
	p.Leaving = make(map[string]Left, len(r.Drives))
	for d, l := range r.Drives {
		p.Leaving[d.String()] = Left{Shards: l.Shards, Bytes: l.Bytes, Replicas: l.Replicas}
	}
	return p
}

func unreached(v *cluster.View) (drives int) {
	for i := range v.Drives {
		if d := &v.Drives[i]; inUse(d) && !d.Alive {
			drives++
		}
	}
	return drives
}

// scrubbing is the scrub of this node. Its share of the groups has about as many shards as its drives.
func (o *Operator) scrubbing(st repair.Stats) NodeScrub {
	now := o.cfg.Repair.Scrubbing()
	s := NodeScrub{Node: o.cfg.Node.String(), Running: now.Running, Deep: now.Deep, Began: now.Began, Complete: st.Scrubs, Last: st.LastScrub, Resumed: st.Resumed, Incomplete: st.Incomplete,
		ScrubFound: ScrubFound{Verified: st.Verified, Damaged: st.Damaged, Wrong: st.Wrong, Undecided: st.Undecided, Unread: st.Unread,
			ReadObjects: st.Objects.Read, DamagedObjects: st.Objects.Damaged, ClosedObjects: st.Objects.Closed, UnreadObjects: st.Objects.Unread}}
	v := o.cfg.Layout.View()
	for i := range v.Drives {
		if d := &v.Drives[i]; d.Local && d.Alive {
			s.Total += d.Status.Shards
		}
	}
	s.Done = int64(now.Done * float64(s.Total))
	return s
}
