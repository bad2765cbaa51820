package placement

import (
	"fmt"
	"slices"

	"holdfast/internal/id"
)

// Spread describes how evenly a number of shards or replicas can be placed on a set of drives.
type Spread struct {
	Zones, Nodes, Drives int // numbers of healthy zones, nodes and drives
	Placed               int // number of shards or replicas that were assigned a drive
	// MaxInZone is the largest number of shards or replicas in any zone, and Zone identifies that
	// zone. MaxOnNode and Node are the equivalents for nodes.
	MaxInZone, MaxOnNode int
	Zone                 string
	Node                 id.Node
}

// ComputeSpread simulates how Choose and Replicas place n shards or replicas. tolerance is the
// number of them that may be lost.
func ComputeSpread(drives []Candidate, n, tolerance int) Spread {
	var (
		s            Spread
		zones, nodes []domainCount
		free         []scoredDrive
	)
	for i := range drives {
		if !drives[i].Healthy {
			continue
		}
		var e scoredDrive
		zones, e.zone = addToDomain(zones, drives, i, sameZone)
		nodes, e.node = addToDomain(nodes, drives, i, sameNode)
		free = append(free, e)
	}
	s.Zones, s.Nodes, s.Drives = len(zones), len(nodes), len(free)
	nodeLimit := maxPerNode(nodes, n, tolerance)
	for s.Placed < n && len(free) > 0 {
		best := 0
		for j := 1; j < len(free); j++ {
			if ranksHigher(&free[j], &free[best], zones, nodes, nodeLimit) {
				best = j
			}
		}
		z, o := &zones[free[best].zone], &nodes[free[best].node]
		z.shards, o.shards, s.Placed = z.shards+1, o.shards+1, s.Placed+1
		if z.shards > s.MaxInZone {
			s.MaxInZone, s.Zone = z.shards, drives[z.first].Zone
		}
		if o.shards > s.MaxOnNode {
			s.MaxOnNode, s.Node = o.shards, drives[o.first].Node
		}
		free = slices.Delete(free, best, best+1)
	}
	return s
}

// RedundancyWarnings returns a human-readable warning for each reason why the cluster would not
// survive the loss of one zone or node. It assumes k+m shards per object and replicationFactor
// replicas per group. nodeName returns the display name of a node.
func RedundancyWarnings(drives []Candidate, k, m, replicationFactor int, nodeName func(id.Node) string) []string {
	var out []string
	warn := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	n := k + m
	shards, replicas := ComputeSpread(drives, n, m), ComputeSpread(drives, replicationFactor, faultTolerance(replicationFactor))
	if shards.Placed < n {
		warn("too few drives: %d can take data, and each object has %d shards, so %d are missing. Add drives", shards.Drives, n, n-shards.Placed)
	}
	if unnamed, named := countByZoneLabel(drives); unnamed > 0 && named > 0 {
		warn("%d drives have no --zone and count as one zone. Set --zone on all nodes, or on none", unnamed)
	}
	if shards.Zones > 1 {
		if shards.MaxInZone > m {
			warn("losing zone %[3]q would stop reads: it has %[1]d of %[2]d shards, and only %[4]d can be missing. Add zones, or more drives in the other zones", shards.MaxInZone, n, shards.Zone, m)
		}
		if lost := replicas.MaxInZone; lost > 0 && 2*(replicas.Placed-lost) <= replicas.Placed {
			warn("losing zone %[3]q would stop the cluster: it has %[1]d of %[2]d metadata replicas. Add zones, or more drives in the other zones", lost, replicas.Placed, replicas.Zone)
		}
	}
	if shards.Nodes > 1 {
		largest, has := largestNode(drives)
		switch left := shards.Drives - has; {
		case shards.MaxOnNode > m:
			warn("losing node %[3]s would stop reads: it has %[1]d of %[2]d shards, and only %[4]d can be missing. Add nodes, or more drives to the other nodes", shards.MaxOnNode, n, nodeName(shards.Node), m)
		case left < k+1 && m > 0 && NarrowWidth(withNodeFailed(drives, largest), n, m) <= m:
			warn("losing node %s would stop writes, but not reads: the other nodes have %d drives, and a write needs %d. Add nodes, or more drives to the other nodes", nodeName(largest), left, k+1)
		}
		if lost := replicas.MaxOnNode; lost > 0 && 2*(replicas.Placed-lost) <= replicas.Placed {
			warn("losing node %[3]s would stop the cluster: it has %[1]d of %[2]d metadata replicas. Add nodes, or more drives to the other nodes", lost, replicas.Placed, nodeName(replicas.Node))
		}
	}
	return out
}

// withNodeFailed returns a copy of drives with the drives of the given node marked as unhealthy.
func withNodeFailed(drives []Candidate, node id.Node) []Candidate {
	drives = slices.Clone(drives)
	for i := range drives {
		drives[i].Healthy = drives[i].Healthy && drives[i].Node != node
	}
	return drives
}

// largestNode returns the node with the most healthy drives, and the number of those drives.
func largestNode(drives []Candidate) (node id.Node, driveCount int) {
	has := map[id.Node]int{}
	for i := range drives {
		if n := drives[i].Node; drives[i].Healthy {
			if has[n]++; has[n] > driveCount {
				node, driveCount = n, has[n]
			}
		}
	}
	return node, driveCount
}

func countByZoneLabel(drives []Candidate) (withoutZone, withZone int) {
	for i := range drives {
		switch {
		case !drives[i].Healthy:
		case drives[i].Zone == "":
			withoutZone++
		default:
			withZone++
		}
	}
	return withoutZone, withZone
}
