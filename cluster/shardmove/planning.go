package shardmove

import (
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/planner"
	"holdfast/internal/id"
	"holdfast/node"
)

const (
	// The margin that background work leaves to clients is 2% of a drive, up to maxMargin bytes.
	marginDivisor = 50
	maxMargin     = 16 << 30
)

// Margin returns the number of bytes above its reserve that moves and re-encoding leave free on a
// drive. On a small drive, it is at least what the drive needs to stop being full. The shard log grows
// in steps of that size, so a smaller margin would not keep the drive writable.
func Margin(st *node.Status) int64 {
	return max(min(st.TotalBytes/marginDivisor, maxMargin), node.ResumeBytes(st.ReserveBytes)-st.ReserveBytes)
}

// plannerDrive returns the planner's view of d, given its latest status.
func (s *DriveSet) plannerDrive(d *cluster.DriveView, st *node.Status) planner.Drive {
	p := planner.Drive{
		ID: d.ID, Node: d.Node, Zone: d.Zone, Weight: float64(d.CapacityBytes),
		Online: s.Alive(d.ID) && !st.Out, Free: st.AvailableBytes(), Margin: Margin(st),
	}
	if st.ReadOnly || d.Status.ReadOnly {
		p.Free = min(0, p.Free)
	}
	if len(s.View.Nodes) <= 1 { // the missing drives of a standalone server have no node
		p.Node = id.Node{}
	}
	switch s.Disposition(d.ID) {
	case Leaving:
		p.State = planner.Leaving
	case Lost:
		p.State = planner.Lost
	}
	return p
}

// Conditions holds what a node knows about the drives beyond its View.
type Conditions struct {
	// Drives provides the latest status of each drive. If it is nil, the View's status is used.
	Drives DriveResolver
	Hung   *HungCalls // may be nil
	// Overdue lists the offline drives that count as lost, although the layout does not say so.
	Overdue []id.Drive
}

// PlannerDrives returns the state of the data drives, for planner.New.
func (s *DriveSet) PlannerDrives(c Conditions) []planner.Drive {
	unprotected := s.View.UnprotectedCandidates(s.View.Candidates())
	all := make([]planner.Drive, 0, len(s.View.Drives))
	for i := range s.View.Drives {
		d := &s.View.Drives[i]
		if d.Metadata {
			continue
		}
		st := d.Status
		if c.Drives != nil {
			if live, ok := c.Drives.Drive(d.ID); ok {
				st = live.Status()
			} else {
				st.Out = true
			}
		}
		p := s.plannerDrive(d, &st)
		p.Online = p.Online && (c.Hung == nil || !c.Hung.IsHung(d.ID))
		p.Unprotected = slices.ContainsFunc(unprotected, func(u placement.Candidate) bool { return u.ID == d.ID })
		if !s.Alive(d.ID) && slices.Contains(c.Overdue, d.ID) {
			p.State = planner.Lost
		}
		all = append(all, p)
	}
	return all
}

// IsNodeDown reports whether drive d is offline together with its whole node.
func (s *DriveSet) IsNodeDown(d id.Drive) bool {
	v := s.Drive(d)
	return v != nil && slices.ContainsFunc(s.View.Nodes, func(n cluster.NodeView) bool { return n.ID == v.Node && !n.Alive })
}

// RebuildShortfall estimates how many more bytes the other drives would need to take over the shards
// that are not on an online drive, and still keep their margins. It returns 0 if the shards fit.
func (s *DriveSet) RebuildShortfall(usage SchemeUsage) int64 {
	// Drives report the number of their shards but not the size, so assume the average size.
	var stored, total, room float64
	for _, a := range usage.ByScheme(s.View.SchemePolicy()) {
		stored, total = stored+float64(a.Stored), total+float64(a.Count)*float64(a.Scheme.Shards())
	}
	candidates, missing, downDrives := s.View.Candidates(), total, 0
	for _, c := range candidates {
		if s.Alive(c.ID) {
			missing -= float64(s.Drive(c.ID).Status.Shards)
		} else {
			downDrives++
		}
	}
	if missing <= 0 {
		return 0
	}
	need := stored * missing / total
	// A drive takes at most one shard of each data ID.
	perDrive := need / max(1, min(float64(downDrives), float64(s.View.Scheme.Shards())*missing/total))
	type fileSystem struct {
		node id.Node
		id   uint64
	}
	taken := map[fileSystem]float64{}
	for _, c := range candidates {
		st, key := &s.Drive(c.ID).Status, fileSystem{c.Node, s.Drive(c.ID).Status.FileSystem}
		if !s.AcceptsShards(c.ID) {
			continue
		}
		n := max(0, min(perDrive, float64(st.AvailableBytes()-Margin(st))-taken[key]))
		if room += n; key.id != 0 {
			taken[key] += n
		}
	}
	return int64(max(0, need-room))
}
