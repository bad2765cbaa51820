package erasure

import (
	"fmt"
	"slices"
	"testing"
)

func uniformCluster(nodes, drives int) []int { return slices.Repeat([]int{drives}, nodes) }

func TestDefaultForNodes(t *testing.T) {
	for _, c := range []struct {
		drives []int
		want   string
	}{
		{nil, ""}, {[]int{1}, "1+0"}, {[]int{2}, ""}, {[]int{1, 1}, ""}, {[]int{6}, "4+2"}, {[]int{2, 2}, "2+2"}, {[]int{16}, "12+4"},
		{uniformCluster(3, 1), "1+2"}, {uniformCluster(3, 2), "4+2"}, {uniformCluster(3, 4), "8+4"},
		{uniformCluster(4, 1), "2+2"}, {uniformCluster(4, 2), "5+3"}, {uniformCluster(4, 3), "8+4"}, {uniformCluster(4, 4), "11+5"}, {uniformCluster(4, 24), "11+5"},
		{uniformCluster(5, 1), "3+2"}, {uniformCluster(5, 4), "11+4"}, {uniformCluster(6, 1), "4+2"}, {uniformCluster(8, 2), "12+4"}, {uniformCluster(16, 1), "12+4"}, {uniformCluster(40, 12), "12+4"},
		{[]int{8, 1, 1, 1}, "2+2"}, {[]int{2, 2, 2, 1}, "4+3"}, {[]int{2, 0, 2, 2, 2}, "5+3"}, {[]int{0, 0, 1}, "1+0"},
	} {
		got, err := DefaultForNodes(c.drives)
		if c.want == "" {
			if err == nil {
				t.Errorf("%v: got %s", c.drives, got)
			}
			continue
		}
		if err != nil || got.String() != c.want {
			t.Errorf("%v: got %s, %v, want %s", c.drives, got, err, c.want)
		}
	}
}

// TestDefaultSchemeAllowsWritesAfterNodeLoss checks that losing any node leaves a write quorum of
// shards and a quorum of metadata replicas. It covers every cluster of four to seven nodes with up
// to five drives each.
func TestDefaultSchemeAllowsWritesAfterNodeLoss(t *testing.T) {
	clusters := 0
	for nodes := 4; nodes <= 7; nodes++ {
		for drives := range sortedLists(nodes, 5) {
			clusters++
			scheme, err := DefaultForNodes(drives)
			if err != nil {
				t.Fatalf("%v: %v", drives, err)
			}
			n := scheme.Shards()
			if left := n - fullestNodeLoad(drives, n); left < scheme.K+1 {
				t.Errorf("%v, %s: losing a node leaves %d shards, but a write needs %d", drives, scheme, left, scheme.K+1)
			}
			factor := replicationFactor(drives, scheme.M)
			if left := factor - fullestNodeLoad(drives, factor); left <= factor/2 {
				t.Errorf("%v, %s: losing a node leaves %d of %d replicas", drives, scheme, left, factor)
			}
		}
	}
	if clusters < 100 {
		t.Errorf("only %d clusters", clusters)
	}
}

// TestThreeNodeSchemeAllowsReadsAfterNodeLoss checks that data stays readable after losing one of
// three nodes. Metadata must also keep its quorum, unless one node has more drives than the other
// two combined.
func TestThreeNodeSchemeAllowsReadsAfterNodeLoss(t *testing.T) {
	for drives := range sortedLists(3, 8) {
		scheme, err := DefaultForNodes(drives)
		if err != nil {
			t.Fatalf("%v: %v", drives, err)
		}
		n, factor := scheme.Shards(), replicationFactor(drives, scheme.M)
		if left := n - fullestNodeLoad(drives, n); left < scheme.K {
			t.Errorf("%v, %s: losing a node leaves %d shards", drives, scheme, left)
		}
		if left := factor - fullestNodeLoad(drives, factor); left <= factor/2 && drives[2] <= drives[0]+drives[1] {
			t.Errorf("%v, %s: losing a node leaves %d of %d replicas", drives, scheme, left, factor)
		}
	}
}

// sortedLists yields every non-decreasing list of the given length with values from 1 to maxValue.
func sortedLists(length, maxValue int) func(yield func([]int) bool) {
	return func(yield func([]int) bool) {
		list := slices.Repeat([]int{1}, length)
		for {
			if !yield(slices.Clone(list)) {
				return
			}
			i := length - 1
			for i >= 0 && list[i] == maxValue {
				i--
			}
			if i < 0 {
				return
			}
			v := list[i] + 1
			for ; i < length; i++ {
				list[i] = v
			}
		}
	}
}

// fullestNodeLoad spreads n items evenly over the nodes, one per drive, and returns the largest
// number on any node.
func fullestNodeLoad(drives []int, n int) (maxLoad int) {
	got := make([]int, len(drives))
	for range n {
		best := -1
		for i := range drives {
			if got[i] < drives[i] && (best < 0 || got[i] < got[best]) {
				best = i
			}
		}
		if best < 0 {
			panic(fmt.Sprintf("cannot place %d items on drives %v", n, drives))
		}
		got[best]++
		maxLoad = max(maxLoad, got[best])
	}
	return maxLoad
}

// replicationFactor duplicates replica.ReplicationFactor, which this package may not import.
func replicationFactor(drives []int, m int) int {
	odd := 0
	for _, d := range drives {
		odd += d
	}
	if odd%2 == 0 {
		odd--
	}
	return min(odd, max(3, 2*m+1))
}
