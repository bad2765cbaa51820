package operations

import (
	"fmt"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

// SchemeOutlook describes the projected capacity and fault tolerance of a cluster, assuming that
// all data uses one scheme and all drives are online.
type SchemeOutlook struct {
	Scheme   string  `json:"scheme"`
	MayFail  MayFail `json:"may_fail"`
	Replicas int     `json:"replicas"` // voters per metadata group
	// UsableBytes is the total capacity for object data, including the existing objects.
	// UsableFreeBytes is the unused capacity. It is negative if the existing objects do not fit.
	UsableBytes     int64 `json:"usable_bytes"`
	UsableFreeBytes int64 `json:"usable_free_bytes"`
}

// withScheme returns the state that the cluster would reach with the given scheme. Drives that are
// leaving are omitted, and the others are online and hold no shards. If numVoters is 0, the groups
// have as many voters as the scheme calls for.
func (cs *clusterState) withScheme(scheme erasure.Scheme, numVoters int) *clusterState {
	v := *cs.View
	v.Scheme, v.Drives = scheme, cs.emptiedDrives()
	next := &clusterState{DriveSet: shardmove.NewDriveSet(&v), usage: cs.usage}
	if numVoters == 0 {
		numVoters, _ = next.DesiredReplicaCounts()
	}
	// Check only one group, because placement spreads all groups in the same way.
	g := raftgroup.GroupStatus{Group: 1}
	drives, _ := next.PlanRoles(&g, numVoters, 0, func(id.Drive) bool { return true })
	for _, d := range drives {
		g.Leader, g.Members = drives[0], append(g.Members, raftgroup.MemberStatus{Drive: d, Voter: true, Active: true})
	}
	next.groups = []raftgroup.GroupStatus{g}
	return next
}

// emptiedDrives returns copies of the staying drives, modified to appear online and free of shards.
// Drives do not report the size of their shards, so the size is estimated from each drive's share
// of the total shard count.
func (cs *clusterState) emptiedDrives() (drives []cluster.DriveView) {
	var stored, shards int64
	for _, a := range cs.usage.ByScheme(cs.View.SchemePolicy()) {
		stored += a.Stored
	}
	onFileSystem := map[fileSystem]int64{}
	for _, d := range cs.filterDrives(isInUse) {
		shards += d.Status.Shards
		onFileSystem[fileSystem{d.Node, d.Status.FileSystem}] += d.Status.Shards
	}
	for _, d := range cs.View.Drives {
		if cs.Disposition(d.ID) != shardmove.Staying {
			continue
		}
		st, held := &d.Status, d.Status.Shards
		if st.FileSystem != 0 {
			held = onFileSystem[fileSystem{d.Node, st.FileSystem}]
		}
		st.FreeBytes = min(st.TotalBytes, st.FreeBytes+int64(float64(stored)*float64(held)/float64(max(1, shards))))
		if !d.Alive && st.FreeBytes == 0 { // it has not reported since this node started
			st.FreeBytes = st.TotalBytes
		}
		d.Alive, st.Out, st.ReadOnly = true, false, false
		drives = append(drives, d)
	}
	return drives
}

// outlook returns the projected capacity and fault tolerance of cs, which must be a result of
// withScheme.
func (cs *clusterState) outlook() SchemeOutlook {
	policy, s := cs.View.SchemePolicy(), cs.View.Scheme
	before, after := cs.usage.Pending(policy)
	stored := after.Stored - before.Stored
	for _, a := range cs.usage.ByScheme(policy) {
		stored += a.Stored
	}
	design := clusterState{DriveSet: cs.DriveSet, groups: cs.groups} // without the data of other schemes
	usable := cs.capacity().UsableFree
	return SchemeOutlook{
		Scheme: s.String(), MayFail: design.faultTolerance(false), Replicas: cs.maxVoters(),
		UsableBytes: usable, UsableFreeBytes: usable - stored/int64(s.Shards())*int64(s.K),
	}
}

// toleratesLess reports whether a tolerates fewer failures than b in any kind of failure domain.
// For this comparison, the write tolerance is capped at the read tolerance.
func toleratesLess(a, b *MayFail) bool {
	less := func(x, y *Tolerance) bool {
		return x != nil && y != nil && (x.Reads < y.Reads || min(x.Reads, x.Writes) < min(y.Reads, y.Writes))
	}
	return less(&a.Drives, &b.Drives) || less(a.Nodes, b.Nodes) || less(a.Zones, b.Zones) ||
		less(a.DataDrives, b.DataDrives) || less(a.MetadataDrives, b.MetadataDrives)
}

const (
	// minSuggestedGain is the minimum factor by which a scheme must increase the usable capacity to
	// be suggested for its capacity. A smaller gain does not justify rewriting all data.
	minSuggestedGain = 1.1
	// minSafeParity is the lowest number of parity shards that is considered safe. If the current
	// scheme has fewer, a safer scheme is suggested even if it reduces the capacity.
	minSafeParity = 2
)

// suggestScheme returns a scheme that fits the cluster better than its current one, and describes
// the advantage. It starts with the default for a new cluster of this shape, and trades data shards
// for parity until the scheme tolerates at least the same failures.
func (cs *clusterState) suggestScheme() (scheme, benefit string) {
	current := cs.View.Scheme
	s, err := erasure.DefaultForNodes(cs.DrivesPerNode())
	unsettled := func(d cluster.DriveView) bool {
		return isInUse(&d) && (!cs.Alive(d.ID) || cs.Disposition(d.ID) != shardmove.Staying)
	}
	if err != nil || cs.maxVoters() == 0 || slices.ContainsFunc(cs.View.Drives, unsettled) {
		return "", ""
	}
	if wanted, _ := cs.DesiredReplicaCounts(); s == current && wanted == cs.maxVoters() {
		return "", ""
	}
	now := cs.withScheme(current, cs.maxVoters()).outlook()
	next := cs.withScheme(s, 0).outlook()
	for s.K > 1 && (s.M < current.M || toleratesLess(&next.MayFail, &now.MayFail)) {
		s = erasure.Scheme{K: s.K - 1, M: s.M + 1}
		next = cs.withScheme(s, 0).outlook()
	}
	safer := toleratesLess(&now.MayFail, &next.MayFail)
	gain := float64(s.K*current.Shards()) / float64(s.Shards()*current.K)
	larger := gain >= minSuggestedGain && next.UsableBytes > now.UsableBytes
	unsafe := current.M < minSafeParity || now.MayFail.Nodes != nil && now.MayFail.Nodes.Reads < min(1, next.MayFail.Nodes.Reads)
	percent := 100 * (float64(next.UsableBytes)/float64(max(1, now.UsableBytes)) - 1)
	switch {
	case next.UsableFreeBytes <= 0 || now.UsableBytes <= 0 || s.M < current.M || toleratesLess(&next.MayFail, &now.MayFail):
	case safer && larger:
		return s.String(), fmt.Sprintf("tolerates more failures and holds %.0f%% more", percent)
	case larger:
		return s.String(), fmt.Sprintf("holds %.0f%% more", percent)
	case safer && s == current:
		return s.String(), "tolerates more failures with more metadata replicas"
	case safer && (gain >= 1 || unsafe):
		return s.String(), "tolerates more failures"
	}
	return "", ""
}

// reclaimMargin is the time added to ReclaimAfter when estimating how long the old shards of
// re-encoded data remain on disk.
const reclaimMargin = 10 * time.Second

// reencodingRate returns the highest rate at which the cluster can write new shards, in bytes per
// second. The limit applies to each node that leads a group.
func (o *Operator) reencodingRate(next *clusterState) int64 {
	if o.cfg.Rebalance == nil {
		return 0
	}
	nodes := len(next.DrivesPerNode())
	if next.maxVoters() == 1 {
		nodes = 1
	}
	return o.cfg.Rebalance.Progress().Limit * int64(min(nodes, int(o.cfg.Metadata.Groups())))
}
