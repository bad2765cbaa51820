package operations

import (
	"maps"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// dataShape describes the distribution of the shards of some data. It does not specify which node
// or zone holds which number of shards, so its tolerance assumes the worst assignment.
type dataShape struct {
	scheme  erasure.Scheme
	missing int // shards that have no drive
	// perNode and perZone are upper limits on the shards in each node and zone, in descending order.
	perNode, perZone []int
	drives           []*cluster.DriveView // drives that may hold the shards
}

// damage describes bad shards that the data records do not show.
type damage struct {
	shards int               // the most bad shards that repair has found in any data
	queued bool              // some data awaits repair, so it lacks at least one shard
	drives map[id.Drive]bool // online drives that may have lost any of their shards
}

// tolerance returns how many failure domains can fail before data of this shape has fewer than k
// shards, given the damage and the drives that are down. It returns -1 if that may be so already.
func (s *dataShape) tolerance(domain failureDomain, isDown func(*cluster.DriveView) bool, known damage) int {
	if len(s.perNode) == 0 {
		return -1
	}
	onNode, inZone := map[id.Node]int{}, map[string]int{}
	for _, d := range s.drives {
		if (isDown(d) || known.drives[d.ID]) && onNode[d.Node] < s.perNode[0] {
			onNode[d.Node]++
			inZone[d.Zone]++
		}
	}
	downOnNode, downInZone := descending(onNode), descending(inZone)
	down := min(maxShardsLost(s.perNode, 0, downOnNode), maxShardsLost(s.perZone, 0, downInZone))
	spare := s.scheme.M - s.missing - known.shards
	if known.queued && s.missing+known.shards+down == 0 {
		spare--
	}
	if down > spare || domain == driveDomain {
		return max(spare-down, -1)
	}
	held, downInDomain := s.perNode, downOnNode
	if domain == zoneDomain {
		held, downInDomain = s.perZone, downInZone
	}
	n := 0
	for n < len(held) && min(maxShardsLost(held, n+1, downInDomain), maxShardsLost(held, n+1, nil)+down) <= spare {
		n++
	}
	return n
}

// maxShardsLost returns the most shards that are lost if numFailed domains fail entirely, and other
// domains have the given numbers of drives down. Both lists must be in descending order, because the
// loss is largest if the domains with the most shards lose the most drives.
func maxShardsLost(held []int, numFailed int, down []int) (lost int) {
	for i, shards := range held {
		if i < numFailed {
			lost += shards
		} else if i-numFailed < len(down) {
			lost += min(shards, down[i-numFailed])
		}
	}
	return lost
}

func descending[K comparable](counts map[K]int) []int {
	return slices.SortedFunc(maps.Values(counts), func(a, b int) int { return b - a })
}

// storedData holds the available knowledge about the redundancy of the stored data.
type storedData struct {
	// shapes covers all data. Unless exact is set, the shapes are at least as weak as the data.
	shapes []dataShape
	exact  bool
	// unbounded is set if some data may be weaker than the shapes, so that no failure is safe.
	unbounded bool
	crowded   bool // rebalancing has found data that depends on one node
	// lost is set if some data has drives for fewer than k shards. The shapes omit such data, because
	// no drive can bring it back, and it must not block removals and upgrades.
	lost   bool
	damage damage
}

// lacksShards reports whether some data is known to have a shard without a drive.
func (d *storedData) lacksShards() bool {
	return d.exact && slices.ContainsFunc(d.shapes, func(s dataShape) bool { return s.missing > 0 })
}

// inspectData combines cs.usage, which must have been queried, with the reports of the nodes.
func (cs *clusterState) inspectData(reports []nodeReport) *storedData {
	data, settled := &storedData{damage: damage{drives: map[id.Drive]bool{}}}, true
	for i := range reports {
		cs.addDamage(&data.damage, &reports[i])
		settled = settled && (reports[i].Idle || !reports[i].Works)
	}
	if data.shapes, data.exact, data.unbounded = cs.countedShapes(); data.exact {
		isLost := func(s dataShape) bool { return s.missing > s.scheme.M }
		data.lost = slices.ContainsFunc(data.shapes, isLost)
		data.shapes = slices.DeleteFunc(data.shapes, isLost)
		return data
	}
	// If the scheme has never been changed, all data has as much parity as the cluster's scheme.
	data.unbounded = data.unbounded || !cs.usage.Counted && !cs.View.SchemeSet.IsZero()
	survey, amounts := cs.rebalanceStatus(reports, nil), cs.usage.ByScheme(cs.View.SchemePolicy())
	data.crowded = survey.CrowdedData > 0
	for _, s := range cs.schemesInUse() {
		// Data that awaits re-encoding is not rebalanced.
		pending := slices.ContainsFunc(amounts, func(a shardmove.SchemeAmount) bool { return a.Scheme == s && a.Pending.Count > 0 })
		var shape dataShape
		switch {
		case !survey.Surveyed || data.crowded:
			shape = cs.limitedShape(s, s.Shards(), s.Shards())
		case pending || survey.LeftShards+survey.WaitingShards > 0:
			shape = cs.limitedShape(s, s.M, s.Shards())
		default:
			shape = cs.evenShape(s)
		}
		if data.damage.queued || !settled {
			shape.missing = max(shape.missing, s.Shards()-s.WriteQuorum(), min(1, s.M))
		}
		data.shapes = append(data.shapes, shape)
	}
	return data
}

// addDamage adds the damage that a node has reported.
func (cs *clusterState) addDamage(known *damage, r *nodeReport) {
	// A node that is alive but does not respond may have repairs queued.
	known.queued = known.queued || r.Repair.Queued > 0 || r.err != nil && r.node.Alive
	known.shards = max(known.shards, r.MostDamaged)
	for _, d := range cs.nodeDrives(r.node.ID) {
		// The database that holds a drive's metadata also holds the index of its shards.
		corrupt := slices.ContainsFunc(r.Corrupt, func(c CorruptDrive) bool { return c.ID == d.ID.String() })
		if corrupt || slices.Contains(r.Unverified, d.ID) || r.Losses && (len(r.DrivesWithLosses) == 0 || slices.Contains(r.DrivesWithLosses, d.ID.String())) {
			known.drives[d.ID] = true
		}
	}
}

// countedShapes returns the shapes that the groups have counted. They are exact only if they are
// complete and were counted with the current locations of the drives. unknownDrives reports whether
// data references a drive that is not in the layout.
func (cs *clusterState) countedShapes() (shapes []dataShape, exact, unknownDrives bool) {
	toInts := func(counts []byte) (ints []int, total int) {
		for _, n := range counts {
			ints, total = append(ints, int(n)), total+int(n)
		}
		return ints, total
	}
	exact = cs.usage.Shaped
	for _, counted := range cs.usage.Shapes {
		s, placed := dataShape{scheme: counted.Scheme}, 0
		s.perZone, _ = toInts(counted.PerZone)
		s.perNode, placed = toInts(counted.PerNode)
		s.missing = s.scheme.Shards() - placed
		for _, l := range counted.Drives {
			switch d := cs.Drive(l.Drive); {
			case d == nil:
				exact, unknownDrives = false, true
			case !cs.isAt(d, l):
				exact = false
			case d.State != metapb.Drive_RETIRED:
				s.drives = append(s.drives, d)
			}
		}
		shapes = append(shapes, s)
	}
	if !exact {
		shapes = nil
	}
	return shapes, exact, unknownDrives
}

// isAt reports whether l is the current location of d. The drives of a standalone server have no
// node in the layout; see withStandaloneNode.
func (cs *clusterState) isAt(d *cluster.DriveView, l fsm.DriveLocation) bool {
	return l == fsm.NewDriveLocation(d.ID, d.Node, d.Zone) || len(cs.View.Nodes) == 1 && l == fsm.NewDriveLocation(d.ID, id.Node{}, d.Zone)
}

// limitedShape returns a shape that covers every placement with at most the given numbers of shards
// on a node and in a zone.
func (cs *clusterState) limitedShape(s erasure.Scheme, maxOnNode, maxInZone int) dataShape {
	shape := dataShape{scheme: s, drives: cs.filterDrives(func(d *cluster.DriveView) bool { return !d.Metadata && d.State != metapb.Drive_RETIRED })}
	maxInZone = max(1, maxInZone)
	onNode, inZone := map[id.Node]int{}, map[string]int{}
	for _, d := range shape.drives {
		if onNode[d.Node] < min(max(1, maxOnNode), maxInZone) {
			onNode[d.Node]++
			inZone[d.Zone] = min(inZone[d.Zone]+1, maxInZone)
		}
	}
	shape.perNode, shape.perZone = descending(onNode), descending(inZone)
	return shape
}

// evenShape returns the shape that placement produces on the active drives, including unreachable
// ones. If s is an earlier, wider scheme that does not fit on the active drives, the draining drives
// are included too, because they still hold shards of that scheme.
func (cs *clusterState) evenShape(s erasure.Scheme) dataShape {
	spread := placement.ComputeSpread(cs.candidates(nil), s.Shards(), s.M)
	if spread.Placed < s.Shards() && s.Shards() > cs.View.Scheme.Shards() {
		spread = placement.ComputeSpread(cs.Candidates(func(id.Drive) bool { return true }), s.Shards(), s.M)
	}
	shape := cs.limitedShape(s, spread.MaxOnNode, spread.MaxInZone)
	shape.missing = s.Shards() - spread.Placed
	return shape
}
