package operations

import (
	"slices"

	"holdfast/cluster"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

// metadataWarningPercent is the usage at which a metadata drive is reported as a problem. The
// warning comes early because a full metadata drive stops all uploads, and because compactions and
// replica moves need free space.
const metadataWarningPercent = 75

// MetadataStatus describes the metadata drives and the copies of the metadata on data drives. Sizes
// are in bytes, and cover the metadata drives that are online.
type MetadataStatus struct {
	Drives int   `json:"drives"`
	Total  int64 `json:"total_bytes"`
	Free   int64 `json:"free_bytes"`
	// Copies is the minimum, over all groups, of the number of up-to-date replicas on data drives.
	// WantedCopies is the number that each group should have.
	Copies       int `json:"copies"`
	WantedCopies int `json:"wanted_copies"`
	// LagMs is the largest lag of any responsive standby. If the metadata drives failed, the
	// changes made within this time would be lost.
	LagMs int64 `json:"lag_ms"`
	// GroupsMoving is the number of groups whose leader is not on a metadata drive, or that do not
	// have the planned number of voters.
	GroupsMoving int `json:"groups_moving"`
}

func isDataDrive(d *cluster.DriveView) bool { return !d.Metadata }

// metadataStatus returns nil if the cluster has no metadata drives in use.
func (cs *clusterState) metadataStatus() *MetadataStatus {
	drives := cs.filterDrives(func(d *cluster.DriveView) bool { return d.Metadata && isInUse(d) })
	if len(drives) == 0 {
		return nil
	}
	s, counted := &MetadataStatus{Drives: len(drives)}, fileSystemSet{}
	for _, d := range drives {
		if cs.Alive(d.ID) && !counted.testAndAdd(d) {
			s.Total, s.Free = s.Total+d.Status.TotalBytes, s.Free+d.Status.FreeBytes
		}
	}
	wantedVoters, wantedCopies := cs.DesiredReplicaCounts()
	s.WantedCopies = wantedCopies
	for i := range cs.groups {
		g := &cs.groups[i]
		if n := cs.countDataCopies(g); i == 0 || n < s.Copies {
			s.Copies = n
		}
		if wantedCopies > 0 && !g.Leader.IsZero() && (!cs.IsMetadata(g.Leader) || len(voters(g)) != wantedVoters) {
			s.GroupsMoving++
		}
		for _, m := range g.Members {
			if m.Active {
				s.LagMs = max(s.LagMs, m.Lag.Milliseconds())
			}
		}
	}
	return s
}

// countDataCopies returns the number of up-to-date replicas that a group has on data drives.
func (cs *clusterState) countDataCopies(g *raftgroup.GroupStatus) (n int) {
	for _, m := range g.Members {
		if !cs.IsMetadata(m.Drive) && (m.Voter && m.Healthy() || m.IsCaughtUpStandby()) {
			n++
		}
	}
	return n
}

// lacksCopies reports whether any group has too few up-to-date replicas on data drives.
func (s *MetadataStatus) lacksCopies() bool { return s != nil && s.Copies < s.WantedCopies }

// addMetadataCopyProblem adds a problem if any group has a leader but too few replicas on data drives.
func (cs *clusterState) addMetadataCopyProblem(l *health.List, s *MetadataStatus) {
	if !s.lacksCopies() {
		return
	}
	short := slices.DeleteFunc(slices.Clone(cs.groups), func(g raftgroup.GroupStatus) bool {
		return g.Leader.IsZero() || cs.countDataCopies(&g) >= s.WantedCopies
	})
	if len(short) > 0 {
		l.Add(health.MetadataCopiesMissing, wholeCluster(), "If this persists, check for offline, full or overloaded drives",
			"%d of %d metadata groups have fewer than %d current copies on data drives", len(short), len(cs.groups), s.WantedCopies)
	}
}

// maxStandbyBacklog is the number of stored but unapplied changes at which a drive is reported. A hard
// disk applies that many overwrites in about 40 minutes if its tables are not cached.
const maxStandbyBacklog = 100_000

// addBacklogProblems adds a problem for each drive whose standbys store changes faster than they
// apply them. Their lag does not show this, because the changes are safe.
func (cs *clusterState) addBacklogProblems(l *health.List) {
	backlog := map[id.Drive]uint64{}
	for i := range cs.groups {
		for _, r := range cs.groups[i].Replicas {
			if r.HasState() && slices.Contains(r.Standbys, r.Drive) && r.Last > r.Applied {
				backlog[r.Drive] += r.Last - r.Applied
			}
		}
	}
	for i := range cs.View.Drives {
		if d := &cs.View.Drives[i]; backlog[d.ID] > maxStandbyBacklog {
			subject, where := cs.describeDrive(d)
			l.Add(health.MetadataBacklog, subject, "If the number keeps growing, check the disk, or lower the rate of overwrites and deletions",
				"the standbys on %s have stored %d changes that they have not applied yet", where, backlog[d.ID])
		}
	}
}

// toleranceByRole returns the fault tolerance for data drives and for metadata drives. Each result
// assumes that no drive of the other kind fails.
func (cs *clusterState) toleranceByRole(repairsQueued bool) (data, metadata *Tolerance) {
	onData, onMetadata := len(cs.filterDrives(isDataDrive)), len(cs.filterDrives(func(d *cluster.DriveView) bool { return d.Metadata && cs.Alive(d.ID) && isInUse(d) }))
	for i := range cs.groups {
		g := &cs.groups[i]
		spare := cs.groupTolerance(g, driveDomain)
		readyOn := map[bool]int{} // true for metadata drives, false for data drives
		for _, m := range voters(g) {
			// The quorum can depend on a voter that is not yet known to have caught up.
			if m.Uninformed = false; m.Ready() && cs.Alive(m.Drive) {
				readyOn[cs.IsMetadata(m.Drive)]++
			}
		}
		// A group limits the tolerance for a kind of drive only if it has more voters on such drives
		// than it can lose.
		if readyOn[false] > spare {
			onData = min(onData, spare)
		}
		if readyOn[true] > spare {
			onMetadata = min(onMetadata, spare)
		}
	}
	reads, writes := cs.readTolerance(driveDomain, repairsQueued), cs.writeTolerance(driveDomain)
	data, metadata = &Tolerance{Reads: min(onData, reads), Writes: min(onData, writes)}, &Tolerance{Reads: onMetadata, Writes: onMetadata}
	if reads < 0 {
		metadata.Reads = -1
	}
	if writes < 0 {
		metadata.Writes = -1
	}
	return data, metadata
}
