package erasure

import "fmt"

const (
	// maxDefaultShards is the largest K+M of a default scheme. With more shards, the extra seeks
	// per object outweigh the space saved on parity.
	maxDefaultShards = 16
	// minNodesForWriteAvailability is the minimum number of nodes that a cluster needs to keep
	// accepting writes after losing any one node.
	minNodesForWriteAvailability = 4
)

// DefaultForNodes returns the default scheme for a new cluster with the given number of drives on
// each node.
//
// With n shards, no node holds more than s = ceil(n/nodes) of them, provided that the nodes have
// enough drives. With four or more nodes, m is s+1. Losing any node then leaves n-s ≥ k+1 shards,
// which is enough for a write quorum. With three nodes, m is s, so only reads survive the loss of a
// node. The result is the scheme with the most data shards. In a tie, the scheme with fewer shards
// in total wins.
//
//	nodes × drives   4×1  4×2  4×4   5×4   6×1  8×2   16×1
//	scheme           2+2  5+3  11+5  11+4  4+2  12+4  12+4
//
// Large clusters get additional parity (see minParity), because more drives can fail during one
// repair.
//
// Each metadata group also keeps its quorum when a node fails. A group has 2m+1 replicas, but no
// more than there are drives (see replica.ReplicationFactor). Replicas are spread in the same way
// as shards.
//
// A cluster of one or two nodes cannot survive a node failure, so its scheme depends only on the
// number of drives, as in Default.
func DefaultForNodes(drivesPerNode []int) (Scheme, error) {
	nodes, drives := 0, 0
	for _, d := range drivesPerNode {
		if d > 0 {
			nodes, drives = nodes+1, drives+d
		}
	}
	if nodes < 3 {
		return Default(drives)
	}
	var best Scheme
	for n := 3; n <= min(drives, maxDefaultShards); n++ {
		s := (n + nodes - 1) / nodes
		if shardCapacity(drivesPerNode, s) < n {
			continue // some node would have to hold more than s shards
		}
		m := s + 1
		if nodes < minNodesForWriteAvailability {
			m = max(2, s)
		}
		if k := n - m; k > best.K {
			best = Scheme{K: k, M: m}
		}
	}
	if best.K == 0 {
		return best, fmt.Errorf("erasure: no default scheme for drive counts %v", drivesPerNode)
	}
	best.M = max(best.M, minParity(drives))
	best.K = min(best.K, min(drives, maxDefaultShards)-best.M)
	return best, best.Validate()
}

// minParity returns the minimum number of parity shards of a default scheme.
func minParity(drives int) int {
	switch {
	case drives >= 16:
		return 4
	case drives >= 12:
		return 3
	}
	return 0
}

// shardCapacity returns the number of shards that the nodes can hold if each holds at most
// maxPerNode.
func shardCapacity(drivesPerNode []int, maxPerNode int) (n int) {
	for _, d := range drivesPerNode {
		n += min(max(d, 0), maxPerNode)
	}
	return n
}
