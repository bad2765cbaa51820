package operations

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// Fault tolerance is derived from the placement rules, without inspecting individual objects. The
// calculation makes two assumptions. First, the shards of every object are spread evenly over the
// nodes and zones. Second, some object had a shard on every offline or lost drive.
//
// The result is the minimum over all schemes in use. It may be optimistic until rebalancing
// finishes, because data that was written during a node outage is spread over fewer nodes.

// failureDomain returns the name of the failure domain that contains a drive. The domain is the
// drive itself, its node or its zone.
type failureDomain func(d *cluster.DriveView) string

func driveDomain(d *cluster.DriveView) string { return d.ID.String() }
func nodeDomain(d *cluster.DriveView) string  { return d.Node.String() }
func zoneDomain(d *cluster.DriveView) string  { return d.Zone }

func isInUse(d *cluster.DriveView) bool {
	return d.State != metapb.Drive_GONE && d.State != metapb.Drive_RETIRED
}

// faultTolerance returns how many more drives, nodes and zones may fail. repairsQueued indicates
// that some data is waiting for repair.
func (cs *clusterState) faultTolerance(repairsQueued bool) MayFail {
	f := MayFail{Drives: cs.tolerance(driveDomain, repairsQueued)}
	if len(cs.groups) > 0 && len(cs.filterDrives(func(d *cluster.DriveView) bool { return d.Metadata && isInUse(d) })) > 0 {
		f.DataDrives, f.MetadataDrives = cs.toleranceByRole(repairsQueued)
	}
	nodes, zones := map[string]bool{}, map[string]bool{}
	for _, d := range cs.filterDrives(isInUse) {
		nodes[nodeDomain(d)], zones[zoneDomain(d)] = true, true
	}
	if len(nodes) > 1 {
		t := cs.tolerance(nodeDomain, repairsQueued)
		f.Nodes = &t
	}
	if len(zones) > 1 {
		t := cs.tolerance(zoneDomain, repairsQueued)
		f.Zones = &t
	}
	return f
}

func (cs *clusterState) tolerance(domain failureDomain, repairsQueued bool) Tolerance {
	groups := cs.metadataTolerance(domain)
	return Tolerance{Reads: min(groups, cs.readTolerance(domain, repairsQueued)), Writes: min(groups, cs.writeTolerance(domain))}
}

// readTolerance returns how many failure domains can fail without making any data unreadable.
func (cs *clusterState) readTolerance(domain failureDomain, repairsQueued bool) int {
	var all []int
	amounts := cs.usage.ByScheme(cs.View.SchemePolicy())
	for _, s := range cs.schemesInUse() {
		n := cs.schemeReadTolerance(s, domain, repairsQueued)
		if cs.usage.Counted && !slices.ContainsFunc(amounts, func(a shardmove.SchemeAmount) bool { return a.Scheme == s && a.Count > 0 }) {
			n = max(0, n) // no data has the cluster's scheme yet, so none can be unreadable
		}
		all = append(all, n)
	}
	return slices.Min(all)
}

// schemeReadTolerance is like readTolerance, but covers only the data that has scheme s.
func (cs *clusterState) schemeReadTolerance(s erasure.Scheme, domain failureDomain, repairsQueued bool) int {
	spread := cs.shardSpread(s)
	missing, onNode := cs.maxMissingShards(s, spread, nil)
	if repairsQueued {
		missing = max(missing, 1)
	}
	held, inZone := map[string]int{}, map[string]int{} // shard counts for a worst-case object
	for _, d := range cs.filterDrives(isInUse) {
		if d.Metadata || !cs.Alive(d.ID) || onNode[d.Node] >= max(1, spread.MaxOnNode) || inZone[d.Zone] >= max(1, spread.MaxInZone) {
			continue
		}
		onNode[d.Node]++
		inZone[d.Zone]++
		held[domain(d)]++
	}
	return worstCaseFailures(held, s.M-missing)
}

// maxMissingShards returns how many shards of one object could be missing, in total and per node,
// if the drives in alsoLost failed too.
func (cs *clusterState) maxMissingShards(s erasure.Scheme, spread placement.Spread, alsoLost map[id.Drive]bool) (total int, perNode map[id.Node]int) {
	perNode = map[id.Node]int{}
	for i := range cs.View.Drives {
		d := &cs.View.Drives[i]
		if d.Metadata || d.State == metapb.Drive_RETIRED || isInUse(d) && cs.Alive(d.ID) && !alsoLost[d.ID] {
			continue
		}
		if perNode[d.Node] < max(1, spread.MaxOnNode) {
			perNode[d.Node]++
			total++
		}
	}
	return total + max(0, s.Shards()-spread.Placed), perNode
}

// shardSpread returns the distribution of an object's shards over the active drives, including
// unreachable drives. If s is an earlier, wider scheme that does not fit on the active drives, the
// draining drives are included too, because they still hold shards of that scheme.
func (cs *clusterState) shardSpread(s erasure.Scheme) placement.Spread {
	spread := placement.ComputeSpread(cs.candidates(nil), s.Shards(), s.M)
	if spread.Placed < s.Shards() && s.Shards() > cs.View.Scheme.Shards() {
		spread = placement.ComputeSpread(cs.Candidates(func(id.Drive) bool { return true }), s.Shards(), s.M)
	}
	// Data that awaits re-encoding is not rebalanced, so a node or zone can hold up to m of its
	// shards. Data that exceeds this limit is reported as crowded.
	if slices.ContainsFunc(cs.usage.ByScheme(cs.View.SchemePolicy()), func(a shardmove.SchemeAmount) bool { return a.Scheme == s && a.Pending.Count > 0 }) {
		spread.MaxOnNode, spread.MaxInZone = max(spread.MaxOnNode, s.M), max(spread.MaxInZone, s.M)
	}
	return spread
}

// writeTolerance returns how many failure domains can fail without leaving too few drives for
// writes, even with a narrower scheme.
func (cs *clusterState) writeTolerance(domain failureDomain) int {
	candidates := cs.Candidates(cs.AcceptsShards)
	members, onNode := map[string][]*placement.Candidate{}, map[id.Node]int{}
	for i := range candidates {
		if c := &candidates[i]; c.Healthy {
			name := domain(cs.Drive(c.ID))
			members[name] = append(members[name], c)
			onNode[c.Node]++
		}
	}
	// In the worst case, the largest domains fail first. If the domains are single drives, the
	// drives of the smallest nodes fail first, because a narrower scheme uses only some of the
	// drives of a large node.
	order := slices.SortedFunc(maps.Values(members), func(a, b []*placement.Candidate) int {
		x, y := a[0].Node, b[0].Node
		return cmp.Or(len(b)-len(a), onNode[x]-onNode[y], bytes.Compare(x[:], y[:]))
	})
	for n, failed := range order {
		if !cs.View.CanWrite(candidates) {
			return n - 1
		}
		for _, c := range failed {
			c.Healthy = false
		}
	}
	return len(order) - 1
}

// metadataTolerance returns how many failure domains can fail without any group losing its quorum.
func (cs *clusterState) metadataTolerance(domain failureDomain) int {
	if len(cs.groups) == 0 {
		return -1
	}
	least := -1
	for i := range cs.groups {
		n := cs.groupTolerance(&cs.groups[i], domain)
		if i == 0 || n < least {
			least = n
		}
	}
	return least
}

func (cs *clusterState) groupTolerance(g *replica.GroupStatus, domain failureDomain) int {
	if g.Leader.IsZero() {
		return -1
	}
	readyVoters, total, unheard := map[string]int{}, 0, 0
	all := voters(g)
	for i := range all {
		if m := all[i]; !m.Ready() {
			// A newly elected leader has not received responses from its followers yet. Treat the
			// group as available, but do not assume that it can tolerate a failure.
			if m.Uninformed = false; m.Ready() {
				unheard++
			}
			continue
		}
		total++
		name := all[i].Drive.String()
		if d := cs.Drive(all[i].Drive); d != nil {
			name = domain(d)
		}
		readyVoters[name]++
	}
	quorum := len(all)/2 + 1
	if total < quorum && total+unheard >= quorum {
		return 0
	}
	return worstCaseFailures(readyVoters, total-quorum)
}

// worstCaseFailures returns how many failure domains can fail before their combined size exceeds
// the spare argument. It assumes that the largest domains fail first. It returns -1 if spare is
// negative.
func worstCaseFailures(domainSizes map[string]int, spare int) (n int) {
	if spare < 0 {
		return -1
	}
	sizes := make([]int, 0, len(domainSizes))
	for _, size := range domainSizes {
		sizes = append(sizes, size)
	}
	slices.Sort(sizes)
	slices.Reverse(sizes)
	for _, size := range sizes {
		if spare -= size; spare < 0 {
			return n
		}
		n++
	}
	return n
}

// checkLossTolerance returns an error if losing the given drives would cause data loss or leave a
// group without a quorum. It takes into account the drives that are already missing.
//
// numQueued is the number of objects or parts waiting for repair. reportsMissing is set if a node
// did not report its repair queue. balanced is set if all data is known to be placed correctly.
func (cs *clusterState) checkLossTolerance(lost map[id.Drive]bool, numQueued int64, reportsMissing, balanced bool) error {
	alive, instead := false, "bring other missing drives back first, or wait for the repair (`holdfast admin repair status`)"
	for d := range lost {
		if cs.Alive(d) {
			alive, instead = true, "drain it instead, which moves the data first"
		}
	}
	for _, s := range cs.schemesInUse() {
		spread := cs.shardSpread(s)
		// Until the data is balanced, a live node may hold more than its share of an object's shards.
		// This does not matter for a dead node, whose shards are already missing.
		if alive && !balanced {
			spread.MaxOnNode = s.Shards()
		}
		after, _ := cs.maxMissingShards(s, spread, lost)
		// The repair queue matters only when live drives are removed. The queued data is on drives that
		// responded, so removing a dead drive does not affect that data.
		if alive && (numQueued > 0 || reportsMissing) {
			after++
		}
		if after > s.M {
			if alive && numQueued > 0 {
				return reject(CodeWouldLoseData, "data could be lost: %d objects are waiting for repair, and scheme %s tolerates %d missing shards per object. Wait for the repair (`holdfast admin repair status`), or drain instead", numQueued, s, s.M)
			}
			if alive && !balanced {
				return reject(CodeWouldLoseData, "data could be lost: rebalancing has not finished (`holdfast admin rebalance status`), so up to %d shards per object would be missing, and scheme %s tolerates %d. Drain instead, which moves the data first", after, s, s.M)
			}
			return reject(CodeWouldLoseData, "data would be lost: up to %d shards per object would be missing, and scheme %s tolerates %d. To avoid this, %s", after, s, s.M, instead)
		}
	}
	for i := range cs.groups {
		g := &cs.groups[i]
		all, left := voters(g), 0
		for j := range all {
			if all[j].Ready() && !lost[all[j].Drive] {
				left++
			}
		}
		if quorum := len(all)/2 + 1; left < quorum {
			return reject(CodeWouldLoseMajority, "metadata would be lost: only %d of %d replicas of metadata group %d would remain, and it needs %d. To avoid this, %s", left, len(all), g.Group, quorum, instead)
		}
	}
	return nil
}
