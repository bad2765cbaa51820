package operations

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// collectStatus queries all nodes once and combines their reports.
func (o *Operator) collectStatus(ctx context.Context) Status {
	p := o.cachedState(ctx)
	v := p.View
	s := Status{Version: o.cfg.Version, Cluster: v.Cluster.String(), Scheme: v.Scheme.String(), Layout: v.Version, At: o.cfg.Now().UTC()}
	if n := p.nodeByID(o.cfg.Node); n != nil {
		s.Asked = p.nodeName(n.ID)
	}
	usage := make(chan shardmove.SchemeUsage, 1)
	go func() { usage <- o.querySchemeUsage(ctx, v.Level) }()
	checked, leaderless := make(chan health.List, 1), p.metadataTolerance(driveDomain) < 0
	go func() { checked <- o.runCheck(ctx, leaderless) }()
	unconverted, drives := make(chan bool, 1), p.filterDrives(func(*cluster.DriveView) bool { return true })
	go func() { unconverted <- o.dependsOnMinIOFiles(ctx, drives...) }()
	recovered := make(chan recoveryCheck, 1)
	go func() { recovered <- o.checkRecoveries(ctx, p) }()
	reports := o.collectReports(ctx, p)
	p.usage = <-usage
	recoveries := <-recovered
	p.distrustOutdatedChecks(reports, recoveries.digest)
	unused := p.applyNodeConditions(reports)
	s.Groups = p.groupStatuses()
	s.Nodes = p.nodeStatuses(reports, s.Groups)
	s.Drives = p.driveStatuses(reports)
	s.Capacity, s.Metadata = p.capacity(), p.metadataStatus()
	o.markStalledNodes(ctx, reports)
	s.Slow, s.Links = findSlowdowns(p.View, reports), p.brokenLinks()
	s.Repair = o.repairStatus(p, reports)
	s.Rebalance = p.rebalanceStatus(reports, s.Drives)
	s.Scrub, s.Schemes = p.scrubStatus(reports), p.schemeStatus(reports)
	s.Jobs = mergeJobs(reports)
	p.data = p.inspectData(reports)
	s.Redundancy, s.survivesNodeLoss = p.redundancy(s.Repair.Queued), p.survivesNodeLoss()
	s.Redundancy.ExcludesMinIOFiles = <-unconverted
	for i := range reports {
		s.RepairedDrives += reports[i].Healed
		s.Redundancy.CorruptDrives += len(reports[i].Corrupt)
	}
	redundant := isFullyRedundant(p, reports, &s)
	s.movingReplica = redundant && slices.ContainsFunc(p.groups, func(g raftgroup.GroupStatus) bool {
		_, learner := shardmove.Learner(&g)
		return learner || !g.Stable()
	})
	s.repaired = redundant && !s.movingReplica
	s.Redundancy.Full = redundant && s.Scrub.Undecided+s.Scrub.DamagedObjects+s.Repair.LostData == 0 && !p.data.lacksShards()
	s.Repair.FullRedundancy = s.Redundancy.Full
	data := o.findDataProblems(p, reports, &s)
	s.dataProblems = data.Linked().Texts(func(health.Problem) bool { return true })
	s.RecoveryCode = recoveries.code
	s.setProblems(slices.Concat(data, recoveries.problems, unused, o.findOtherProblems(p, reports, &s), <-checked))
	s.reportUnreadableData(p.data) // last, because such data has its own problems and must not be blamed on missing drives
	return s
}

// findDataProblems returns the problems that affect stored data.
func (o *Operator) findDataProblems(cs *clusterState, reports []nodeReport, s *Status) (l health.List) {
	cs.addAvailabilityProblem(&l, s.Redundancy.MayFail.Drives)
	s.addObjectProblems(&l)
	unreachable := countUnreachableDrives(cs.View)
	for i := range reports {
		reports[i].addDataProblems(&l, unreachable)
	}
	for i := range cs.View.Drives {
		cs.addDriveProblem(&l, &cs.View.Drives[i], o.repairDelay(cs.View.Settings))
	}
	cs.addGroupProblems(&l)
	cs.addMetadataCopyProblem(&l, s.Metadata)
	return l
}

// findOtherProblems returns the problems that findDataProblems does not, and sets s.Backup.
func (o *Operator) findOtherProblems(cs *clusterState, reports []nodeReport, s *Status) (l health.List) {
	cs.addSpaceProblem(&l, s.Capacity)
	cs.addRebuildProblem(&l)
	cs.addBacklogProblems(&l)
	cs.addKeptProblems(&l)
	for i := range cs.View.Drives {
		cs.addDriveWarnings(&l, &cs.View.Drives[i])
	}
	for i := range reports {
		reports[i].addOwnProblems(&l)
	}
	addMismatches(&l, reports)
	o.addUpgradeProblem(&l, cs, s.Redundancy.MayFail.Nodes)
	s.addBackupStatus(&l, cs.View, reports)
	s.addJobProblems(&l)
	cs.addLinkProblems(&l)
	addSlowdowns(&l, s.Slow)
	if cs.View.Scheme.K > 0 {
		addTexts(&l, health.PlacementLimited, wholeCluster(), "", append(cs.placementProblems(nil), cs.strandedSpaceProblems(s.Capacity)...))
	}
	return l
}

// isFullyRedundant reports whether all nodes agree that all data and metadata have full redundancy.
func isFullyRedundant(cs *clusterState, reports []nodeReport, s *Status) bool {
	for i := range reports {
		r := &reports[i]
		if r.err != nil || r.Unreached > 0 || !r.Idle && (r.Works || slices.ContainsFunc(cs.nodeDrives(r.node.ID), isInUse)) {
			return false
		}
	}
	for i := range s.Groups {
		if len(s.Groups[i].Trouble) > 0 || cs.IsRegrowing(&cs.groups[i]) {
			return false
		}
	}
	return !s.Metadata.lacksCopies() && len(s.Groups) > 0 && len(cs.View.Drives) > 0 && s.Repair.Queued == 0 && s.Redundancy.OfflineDrives == 0 && s.Redundancy.LostDrives == 0
}

func (cs *clusterState) nodeStatuses(reports []nodeReport, groups []GroupStatus) []NodeStatus {
	at := map[id.Node]*nodeReport{}
	for i := range reports {
		at[reports[i].node.ID] = &reports[i]
	}
	leads := map[id.Node]int{}
	for i := range cs.groups {
		if d := cs.Drive(cs.groups[i].Leader); d != nil {
			leads[d.Node]++
		}
	}
	all := make([]NodeStatus, 0, len(cs.View.Nodes))
	for i := range cs.View.Nodes {
		n := &cs.View.Nodes[i]
		// Skip a front node that was removed, or the stale record of one that has restarted.
		if !n.Storage && n.State == metapb.Node_GONE {
			continue
		}
		s := NodeStatus{
			ID: n.ID.String(), Name: n.Name, Zone: n.Zone, Peer: n.PeerAddress, S3: n.S3Address, State: nodeStateName(n.State), Removed: n.Removed,
			Alive: n.Alive, Since: n.Since.UTC(), Storage: n.Storage, Leads: leads[n.ID],
		}
		s.Empty = s.Storage && n.State == metapb.Node_DRAINING
		for _, d := range cs.nodeDrives(n.ID) {
			s.Empty = s.Empty && d.State == metapb.Drive_RETIRED // a lost drive's data is still being rebuilt
			if isInUse(d) {
				s.Drives++
			}
		}
		if r := at[n.ID]; r != nil && r.err == nil {
			s.Version, s.Started, s.Responded = r.Version, r.Started.UTC(), true
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b NodeStatus) int {
		return cmp.Or(-compareBool(a.Storage, b.Storage), cmp.Compare(a.Name, b.Name))
	})
	return all
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func nodeStateName(s metapb.Node_State) string {
	switch s {
	case metapb.Node_DRAINING:
		return StateDraining
	case metapb.Node_GONE:
		return StateGone
	}
	return StateActive
}

// driveStateName returns the state to display for a drive. All drives of a draining node are shown
// as draining.
func (cs *clusterState) driveStateName(d *cluster.DriveView) string {
	switch {
	case d.State == metapb.Drive_RETIRED:
		return StateRetired
	case d.State == metapb.Drive_GONE:
		return StateGone
	case cs.Disposition(d.ID) == shardmove.Leaving:
		return StateDraining
	}
	return StateActive
}

func (cs *clusterState) driveStatuses(reports []nodeReport) []DriveStatus {
	replicas, standbys := cs.replicaCounts(), map[id.Drive]int{}
	for i := range cs.groups {
		for _, d := range shardmove.Standbys(&cs.groups[i]) {
			standbys[d]++
		}
	}
	left, counted := map[string]DrainRemainder{}, true
	for i := range reports {
		r := &reports[i]
		counted = counted && cs.hasSurveyed(r)
		for d, l := range r.Leaving {
			sum := left[d]
			left[d] = DrainRemainder{sum.Shards + l.Shards, sum.Bytes + l.Bytes, sum.Replicas + l.Replicas}
		}
	}
	all := make([]DriveStatus, 0, len(cs.View.Drives))
	for i := range cs.View.Drives {
		d := &cs.View.Drives[i]
		s := DriveStatus{
			ID: d.ID.String(), Node: d.Node.String(), NodeName: cs.nodeName(d.Node), Zone: d.Zone, Path: d.Status.Path, State: cs.driveStateName(d), Removed: d.Removed,
			Alive: d.Alive, Since: d.Since.UTC(), Out: d.Status.Out, Reason: d.Status.Reason, ReadOnly: d.Status.ReadOnly,
			Total: d.Status.TotalBytes, Free: d.Status.FreeBytes, Reclaimable: d.Status.ReclaimableBytes, Shards: d.Status.Shards, Replicas: replicas[d.ID],
			Standbys: standbys[d.ID], Metadata: d.Metadata, Rotational: d.Status.Rotational, ReadErrors: d.Status.ReadErrors,
		}
		if s.State == StateDraining && counted {
			l := left[s.ID]
			l.Replicas = max(l.Replicas, int64(s.Replicas))
			s.ShardsLeft, s.BytesLeft, s.ReplicasLeft = &l.Shards, &l.Bytes, &l.Replicas
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b DriveStatus) int {
		return cmp.Or(cmp.Compare(a.NodeName, b.NodeName), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Path, b.Path))
	})
	return all
}

// replicaCounts returns the number of metadata replicas on each drive.
func (cs *clusterState) replicaCounts() map[id.Drive]int {
	n := map[id.Drive]int{}
	for i := range cs.groups {
		for _, m := range cs.groups[i].Members {
			n[m.Drive]++
		}
	}
	return n
}

func (cs *clusterState) groupStatuses() []GroupStatus {
	all := make([]GroupStatus, 0, len(cs.groups))
	for i := range cs.groups {
		g := &cs.groups[i]
		s := GroupStatus{Number: g.Group, Term: history.TermNumber(g.Term), Replicas: len(g.Replicas), Joint: g.Joint, Trouble: cs.groupProblems(g)}
		if !g.Leader.IsZero() {
			s.Leader = g.Leader.String()
			if d := cs.Drive(g.Leader); d != nil {
				s.LeaderNode = cs.nodeName(d.Node)
			}
		}
		for _, m := range g.Members {
			if m.Standby {
				s.Standbys, s.StandbyLagMs = s.Standbys+1, max(s.StandbyLagMs, m.Lag.Milliseconds())
			}
		}
		for _, m := range voters(g) {
			s.Members++
			if m.Healthy() {
				s.Healthy++
			}
		}
		all = append(all, s)
	}
	return all
}

func (cs *clusterState) redundancy(queued int64) Redundancy {
	r := Redundancy{AwaitingRepair: queued, MayFail: cs.faultTolerance(queued > 0)}
	r.LowerBound = !cs.data.exact || cs.data.damage.shards > 0 || len(cs.data.damage.drives) > 0
	for i := range cs.View.Drives {
		d := &cs.View.Drives[i]
		switch {
		case d.State == metapb.Drive_GONE:
			r.LostDrives++
		case isInUse(d) && !cs.Alive(d.ID):
			r.OfflineDrives++
			r.OfflineShards += d.Status.Shards
		}
	}
	return r
}

// repairDelay returns how long a drive may be offline before it is marked as lost.
func (o *Operator) repairDelay(s *metapb.Settings) time.Duration {
	if ms := s.GetRepairAfterMs(); ms > 0 {
		return time.Duration(ms) * time.Millisecond
	}
	return o.cfg.RepairAfter
}

func (o *Operator) repairStatus(cs *clusterState, reports []nodeReport) RepairStatus {
	after := o.repairDelay(cs.View.Settings)
	s := RepairStatus{AfterSeconds: int64(after / time.Second), LimitPerNode: int64(cs.View.Settings.GetRepairBytesPerSecond())}
	for i := range reports {
		r := &reports[i].Repair
		s.Queued += r.Queued
		s.LostData += r.LostData
		s.UnavailableData += r.UnavailableData
		s.DisputedData += r.DisputedData
		s.Rebuilt += r.Rebuilt
		s.Failed += r.Failed
		s.Garbage += r.Garbage
		s.Reclaimed += r.Reclaimed
		s.Orphans += r.Orphans
		s.RebuiltBytes += r.RebuiltBytes
		s.LeftBytes += r.LeftBytes
		s.BytesPerSecond += r.BytesPerSecond
	}
	if s.BytesPerSecond > 0 {
		s.EtaSeconds = (s.LeftBytes + s.BytesPerSecond - 1) / s.BytesPerSecond
	}
	for i := range cs.View.Drives {
		d := &cs.View.Drives[i]
		switch {
		case d.State == metapb.Drive_GONE:
			s.Lost = append(s.Lost, LostDrive{Drive: d.ID.String(), Node: cs.nodeName(d.Node), Path: d.Status.Path, Removed: d.Removed})
		case isInUse(d) && !cs.Alive(d.ID):
			s.Waiting = append(s.Waiting, OfflineDrive{Drive: d.ID.String(), Node: cs.nodeName(d.Node), Path: d.Status.Path, Since: d.Since.UTC(),
				GivenUp: d.Since.Add(after).UTC(), TooFewDrives: !cs.CanRebuild(d.ID) || cs.lacksRebuildSpace(d), NoSpace: cs.lacksRebuildSpace(d),
				Shards: d.Status.Shards, Error: d.Status.Reason})
		}
	}
	return s
}

// hasSurveyed reports whether the node that sent r has finished counting the data that needs to be
// moved. Each node counts only the groups that it leads.
func (cs *clusterState) hasSurveyed(r *nodeReport) bool {
	if r.err != nil {
		return false
	}
	leads := slices.ContainsFunc(cs.groups, func(g raftgroup.GroupStatus) bool {
		d := cs.Drive(g.Leader)
		return d != nil && d.Node == r.node.ID
	})
	// Older releases do not report the layout version.
	return !r.Moves || !leads || r.Rebalance.Surveyed && (r.Layout == 0 || r.Layout >= cs.View.Version)
}

func (cs *clusterState) rebalanceStatus(reports []nodeReport, drives []DriveStatus) RebalanceStatus {
	s := RebalanceStatus{Paused: cs.View.Settings.GetRebalancePaused(), LimitDefault: cs.View.Settings.GetRebalanceBytesPerSecond() == 0, Surveyed: true}
	left := int64(0) // replicas left to move, including those on draining drives; at most one per group
	for i := range reports {
		r := &reports[i]
		s.Surveyed = s.Surveyed && cs.hasSurveyed(r)
		if r.err != nil || !r.Moves {
			continue
		}
		b := &r.Rebalance
		s.LimitPerNode = max(s.LimitPerNode, b.LimitPerNode)
		s.Scanned += b.Scanned
		s.MovedShards += b.MovedShards
		s.MovedBytes += b.MovedBytes
		s.LeastBytes += b.LeastBytes
		s.LeftShards += b.LeftShards
		s.LeftBytes += b.LeftBytes
		s.WaitingShards += b.WaitingShards
		s.CrowdedData += b.CrowdedData
		s.MovedReplicas += b.MovedReplicas
		left += b.LeftReplicas
		s.BytesPerSecond += b.BytesPerSecond
	}
	for i := range drives {
		if drives[i].State == StateDraining {
			s.LeftReplicas += int64(drives[i].Replicas)
		}
	}
	s.LeftReplicas = max(s.LeftReplicas, left)
	if s.BytesPerSecond > 0 && !s.Paused {
		s.EtaSeconds = (s.LeftBytes + s.BytesPerSecond - 1) / s.BytesPerSecond
	}
	return s
}

func (f *ScrubFindings) add(other *ScrubFindings) {
	f.Verified += other.Verified
	f.Damaged += other.Damaged
	f.SilentlyCorrupt += other.SilentlyCorrupt
	f.Undecided += other.Undecided
	f.Unrecoverable += other.Unrecoverable
	f.Unread += other.Unread
	f.ReadObjects += other.ReadObjects
	f.DamagedObjects += other.DamagedObjects
	f.ClosedObjects += other.ClosedObjects
	f.UnreadObjects += other.UnreadObjects
}

func (cs *clusterState) scrubStatus(reports []nodeReport) ScrubStatus {
	s := ScrubStatus{Paused: cs.View.Settings.GetScrubPaused(), LimitDefault: cs.View.Settings.GetScrubBytesPerSecond() == 0}
	never, working := false, cs.activeStorageNodes()
	for i := range reports {
		r := &reports[i]
		// front nodes do not scrub
		if r.err != nil || !r.Works || !slices.ContainsFunc(working, func(n *cluster.NodeView) bool { return n.ID == r.node.ID }) {
			continue
		}
		n := r.Scrub
		n.Node, n.Name = r.node.ID.String(), cs.nodeName(r.node.ID)
		s.Nodes = append(s.Nodes, n)
		s.add(&n.ScrubFindings)
		s.Incomplete = s.Incomplete || n.Incomplete
		s.Running = s.Running || n.Running
		s.LimitPerDrive = max(s.LimitPerDrive, n.LimitPerDrive)
		never = never || n.Last.IsZero()
		if s.Oldest.IsZero() || n.Last.Before(s.Oldest) {
			s.Oldest = n.Last.UTC()
		}
	}
	s.Done, s.Total = scrubProgress(s.Nodes)
	if never {
		s.Oldest = time.Time{}
	}
	slices.SortStableFunc(s.Nodes, func(a, b NodeScrub) int { return cmp.Compare(a.Name, b.Name) })
	return s
}

// placementProblems describes the placement problems that the cluster would have without the
// excluded drives.
func (cs *clusterState) placementProblems(excluded map[id.Drive]bool) []string {
	s := cs.View.Scheme
	if cs.isUnprotected() && len(cs.filterDrives(isDataDrive)) > 1 {
		return []string{"scheme 1+0 has no parity, so added drives stay empty until you raise it with `holdfast admin scheme set`"}
	}
	numVoters := cs.maxVoters()
	if cs.countRegrowingGroups() > 0 { // their current size is a separate problem
		numVoters, _ = cs.DesiredReplicaCounts()
	}
	return placement.RedundancyWarnings(cs.candidates(excluded), s.K, s.M, numVoters, cs.nodeName)
}

// isUnprotected reports whether the scheme is 1+0, which has no redundancy. Data is then confined
// to the first drives; see View.UnprotectedCandidates.
func (cs *clusterState) isUnprotected() bool { return cs.View.Scheme.Shards() == 1 }

// fileSystem identifies a file system on a node.
type fileSystem struct {
	node id.Node
	fsID uint64
}

// fileSystemSet tracks which file systems have been counted, because several drives may share one.
type fileSystemSet map[fileSystem]bool

// testAndAdd adds the drive's file system to the set and reports whether it was already present.
func (s fileSystemSet) testAndAdd(d *cluster.DriveView) bool {
	f := fileSystem{d.Node, d.Status.FileSystem}
	known := s[f]
	s[f] = f.fsID != 0 // an unknown file system is never treated as shared
	return known
}
