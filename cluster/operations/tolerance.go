package operations

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// Read tolerance is the tolerance of the weakest data that exists. The groups count their data by
// shape (see package fsm), and the drives that are down and the known damage are subtracted from
// each shape in the worst way. While the counts are incomplete, shapes that are at least as weak as
// the data take their place, and the result is a lower bound. That bound is often negative while a
// node is down, as in every step of an upgrade from 0.4.0. To avoid a false alarm, status then
// reports 0, unless even well-spread data would be unreadable.

// failureDomain is a kind of unit that can fail.
type failureDomain int

const (
	driveDomain failureDomain = iota
	nodeDomain
	zoneDomain
)

// of returns the name of the drive, node or zone that contains d.
func (f failureDomain) of(d *cluster.DriveView) string {
	switch f {
	case nodeDomain:
		return d.Node.String()
	case zoneDomain:
		return d.Zone
	}
	return d.ID.String()
}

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
		nodes[nodeDomain.of(d)], zones[zoneDomain.of(d)] = true, true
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

// readTolerance returns how many failure domains can fail without making any data unreadable. If
// cs.data is nil, the result is a projection for evenly spread data.
//
// A negative result raises a critical problem, so it is not returned merely because the placement
// is unknown, or because damaged data might also have shards on the drives that are down. Repair
// checks such data, and reports it if it is unreadable.
func (cs *clusterState) readTolerance(domain failureDomain, repairsQueued bool) int {
	data := cs.data
	if data == nil {
		return cs.weakest(cs.evenShapes(), domain, nil, damage{queued: repairsQueued})
	}
	if len(data.shapes) == 0 { // there is no data yet, so none can be unreadable
		return max(0, cs.weakest(cs.evenShapes(), domain, nil, damage{}))
	}
	known := data.damage
	known.queued = known.queued || repairsQueued
	n := cs.weakest(data.shapes, domain, nil, known)
	switch {
	case n > 0 && (data.unbounded || data.crowded && domain != driveDomain):
		return 0
	case n >= 0:
		return n
	case data.exact:
		return min(0, cs.weakest(data.shapes, domain, nil, damage{}))
	}
	return min(0, cs.weakest(cs.evenShapes(), domain, nil, damage{}))
}

// evenShapes returns the shapes that the stored data would have if it were evenly spread. It omits
// the cluster's scheme if all data is known to have other schemes.
func (cs *clusterState) evenShapes() (shapes []dataShape) {
	schemes, amounts := cs.schemesInUse(), cs.usage.ByScheme(cs.View.SchemePolicy())
	if cs.usage.Counted && len(amounts) == len(schemes)-1 && len(amounts) > 0 {
		schemes = schemes[1:]
	}
	for _, s := range schemes {
		shapes = append(shapes, cs.evenShape(s))
	}
	return shapes
}

// weakest returns the lowest tolerance of the shapes, if the drives in alsoLost failed too.
func (cs *clusterState) weakest(shapes []dataShape, domain failureDomain, alsoLost map[id.Drive]bool, known damage) int {
	isDown := func(d *cluster.DriveView) bool { return !isInUse(d) || !cs.Alive(d.ID) || alsoLost[d.ID] }
	least := math.MaxInt
	for i := range shapes {
		least = min(least, shapes[i].tolerance(domain, isDown, known))
	}
	return least
}

// writeTolerance returns how many failure domains can fail without leaving too few drives for
// writes, even with a narrower scheme.
func (cs *clusterState) writeTolerance(domain failureDomain) int {
	candidates := cs.Candidates(cs.AcceptsShards)
	members, onNode := map[string][]*placement.Candidate{}, map[id.Node]int{}
	for i := range candidates {
		if c := &candidates[i]; c.Healthy {
			name := domain.of(cs.Drive(c.ID))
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

func (cs *clusterState) groupTolerance(g *raftgroup.GroupStatus, domain failureDomain) int {
	if g.Leader.IsZero() {
		return -1
	}
	readyVoters, total, unheard := map[string]int{}, 0, 0
	all := voters(g)
	for i := range all {
		d := cs.Drive(all[i].Drive)
		if d != nil && !cs.Alive(d.ID) {
			continue // even if the leader has not noticed yet
		}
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
		if d != nil {
			name = domain.of(d)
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
	for _, size := range descending(domainSizes) {
		if spare -= size; spare < 0 {
			return n
		}
		n++
	}
	return n
}

// reportUnreadableData lowers the read tolerance if some data is known to be unreadable, or has bad
// shards that cannot be identified.
func (s *Status) reportUnreadableData(data *storedData) {
	may, limit := &s.Redundancy.MayFail, math.MaxInt
	switch {
	case data.lost || s.Repair.LostData+s.Repair.UnavailableData+s.Scrub.DamagedObjects > 0:
		limit = -1
	case s.Repair.DisputedData+s.Scrub.Undecided > 0:
		limit = 0
	}
	for _, t := range []*Tolerance{&may.Drives, may.Nodes, may.Zones, may.DataDrives, may.MetadataDrives} {
		if t != nil {
			t.Reads = min(t.Reads, limit)
		}
	}
}
