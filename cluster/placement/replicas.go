package placement

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"holdfast/internal/id"
)

// groupsPerRound is the number of groups in one round of replica assignment. It equals the default
// number of groups, including the system group. The drives must be evenly loaded at the end of each
// round. Within a round, drives are chosen by hash, so few replicas move when a drive is added or
// removed.
const groupsPerRound = 17

// Replicas returns the drives for a group's replicas, with the preferred leader first. It returns
// fewer than replicationFactor drives if too few are healthy.
//
// Like shards, replicas are spread across zones, then nodes, then drives. Rendezvous hashing breaks
// ties, but drives that already have their share of replicas are skipped (see groupsPerRound).
// Shares are equal regardless of drive size, because all replicas cost about the same. The order of
// the candidates does not matter.
func Replicas(drives []Candidate, group uint32, replicationFactor int) []id.Drive {
	plan := ReplicaPlan(drives, group+1, replicationFactor)
	return plan[group]
}

// ReplicaPlan returns the result of Replicas for groups 0 to groups-1. It runs in
// O(groups × replicationFactor × drives) time.
func ReplicaPlan(drives []Candidate, groups uint32, replicationFactor int) [][]id.Drive {
	d := newReplicaAssigner(drives)
	plan := make([][]id.Drive, groups)
	for g := range groups {
		plan[g] = d.assign(g, replicationFactor)
	}
	return plan
}

// replicaAssigner assigns replicas to drives one group at a time, tracking the accumulated load.
type replicaAssigner struct {
	drives                 []Candidate   // healthy drives, sorted by ID
	zone, node             []int32       // per drive: indexes into zones and nodes
	zones, nodes           []domainCount // replica counts for the current group
	load, leads            []int         // per drive: number of replicas and of leaders
	nodeLeads              []int
	groupsLeft, roundTotal int // groups left in this round; total replicas by the end of the round
	nodeLimit              int // result of maxPerNode for the current group
	scores                 []uint64
}

func newReplicaAssigner(candidates []Candidate) *replicaAssigner {
	d := &replicaAssigner{}
	for _, c := range candidates {
		if c.Healthy {
			d.drives = append(d.drives, c)
		}
	}
	slices.SortFunc(d.drives, func(a, b Candidate) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	n := len(d.drives)
	d.zone, d.node = make([]int32, n), make([]int32, n)
	d.load, d.leads, d.scores = make([]int, n), make([]int, n), make([]uint64, n)
	for i := range d.drives {
		d.zones, d.zone[i] = addToDomain(d.zones, d.drives, i, sameZone)
		d.nodes, d.node[i] = addToDomain(d.nodes, d.drives, i, sameNode)
	}
	d.nodeLeads = make([]int, len(d.nodes))
	return d
}

func (a *replicaAssigner) assign(group uint32, replicationFactor int) []id.Drive {
	n := len(a.drives)
	replicationFactor = max(0, min(replicationFactor, n))
	if replicationFactor == 0 {
		return nil
	}
	a.nodeLimit = maxPerNode(a.nodes, replicationFactor, faultTolerance(replicationFactor))
	for i := range a.drives {
		a.scores[i] = groupScore(group, a.drives[i].ID)
	}
	for i := range a.zones {
		a.zones[i].shards = 0
	}
	for i := range a.nodes {
		a.nodes[i].shards = 0
	}
	a.groupsLeft = groupsPerRound - int(group)%groupsPerRound
	a.roundTotal = (int(group) + a.groupsLeft) * replicationFactor
	taken := make([]int, 0, replicationFactor)
	for range replicationFactor {
		best := -1
		for i := range a.drives {
			if !slices.Contains(taken, i) && (best < 0 || a.ranksHigher(i, best)) {
				best = i
			}
		}
		taken = append(taken, best)
		a.zones[a.zone[best]].shards++
		a.nodes[a.node[best]].shards++
		a.load[best]++
	}
	a.chooseLeader(taken)
	out := make([]id.Drive, replicationFactor)
	for k, i := range taken {
		out[k] = a.drives[i].ID
	}
	return out
}

// ReduceReplicas returns the number of replicas per group, reduced if one node would otherwise hold
// a quorum. That can happen if the node has most of the drives. With fewer replicas, the cluster
// can survive the loss of that node.
func ReduceReplicas(drivesPerNode []int, replicas int) int {
	for len(drivesPerNode) >= 3 && replicas > minReducedReplicas && quorumOnOneNode(drivesPerNode, replicas) {
		replicas -= 2
	}
	return replicas
}

// minReducedReplicas is the number of replicas at which ReduceReplicas stops reducing.
const minReducedReplicas = 5

// quorumOnOneNode reports whether one node would hold a majority of a group's replicas. It assumes
// that the replicas are spread as evenly as the number of drives on each node allows.
func quorumOnOneNode(drivesPerNode []int, replicas int) bool {
	fit := 0
	for _, drives := range drivesPerNode {
		fit += min(drives, replicas/2)
	}
	return fit < replicas
}

// faultTolerance returns how many replicas a group can lose without losing its quorum.
func faultTolerance(replicas int) int { return (replicas - 1) / 2 }

// ranksHigher reports whether drive i is preferred over drive j for the next replica.
func (a *replicaAssigner) ranksHigher(i, j int) bool {
	if x, y := a.nodes[a.node[i]].shards >= a.nodeLimit, a.nodes[a.node[j]].shards >= a.nodeLimit; x != y {
		return y
	}
	if x, y := a.zones[a.zone[i]].shards, a.zones[a.zone[j]].shards; x != y {
		return x < y
	}
	if x, y := a.nodes[a.node[i]].shards, a.nodes[a.node[j]].shards; x != y {
		return x < y
	}
	if x, y := a.loadPriority(i), a.loadPriority(j); x != y {
		return x > y
	}
	if a.scores[i] != a.scores[j] {
		return a.scores[i] < a.scores[j]
	}
	return i < j
}

// loadPriority returns the priority of drive i, based on how many replicas it still needs in this
// round. It returns 1 if the drive can reach its share only by taking a replica of every remaining
// group. It returns -1 if the drive already has its share, and 0 otherwise.
func (a *replicaAssigner) loadPriority(i int) int {
	switch n := len(a.drives); {
	case a.load[i]*n >= a.roundTotal:
		return -1
	case a.load[i]+a.groupsLeft <= a.roundTotal/n:
		return 1
	}
	return 0
}

// chooseLeader moves the preferred leader to the front of driveIndexes. It prefers the node that
// leads the fewest groups, and then the drive that leads the fewest.
func (a *replicaAssigner) chooseLeader(driveIndexes []int) {
	best := 0
	for k := range driveIndexes {
		i, j := driveIndexes[k], driveIndexes[best]
		x, y := a.nodeLeads[a.node[i]], a.nodeLeads[a.node[j]]
		if x < y || x == y && a.leads[i] < a.leads[j] {
			best = k
		}
	}
	leader := driveIndexes[best]
	copy(driveIndexes[1:best+1], driveIndexes[:best])
	driveIndexes[0] = leader
	a.leads[leader]++
	a.nodeLeads[a.node[leader]]++
}

// groupScore returns a pseudorandom value derived from the group number and the drive ID.
func groupScore(group uint32, drive id.Drive) uint64 {
	var name [4 + id.Size]byte
	binary.BigEndian.PutUint32(name[:4], group)
	copy(name[4:], drive[:])
	return xxh3.Hash(name[:])
}
