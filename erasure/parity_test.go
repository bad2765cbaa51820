package erasure

import "testing"

func TestDefaultParityGrowsWithDriveCount(t *testing.T) {
	check := func(perNode []int) {
		drives := shardCapacity(perNode, 1000)
		want := 0
		switch {
		case drives >= 16:
			want = 4
		case drives >= 12:
			want = 3
		default:
			return
		}
		s, err := DefaultForNodes(perNode)
		if err != nil || s.M < want || s.Shards() > min(drives, maxDefaultShards) {
			t.Fatalf("%v: got %s, %v; want at least %d parity shards", perNode, s, err, want)
		}
		if left := s.Shards() - fullestNodeLoad(perNode, s.Shards()); len(perNode) >= 4 && left < s.WriteQuorum() {
			t.Fatalf("%v, %s: losing a node leaves %d shards", perNode, s, left)
		}
	}
	for nodes := 1; nodes <= 40; nodes++ {
		for drives := 1; drives <= 16; drives++ {
			check(uniformCluster(nodes, drives))
			check(append(uniformCluster(nodes, 1), drives))
		}
	}
}
