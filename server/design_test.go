package server

import (
	"testing"

	"holdfast/erasure"
)

func TestDefaultDesignKeepsQuorumWithoutLargestNode(t *testing.T) {
	for _, c := range []struct {
		drives []int
		want   int
	}{{[]int{13, 1, 1, 1}, 5}, {[]int{12, 2, 2}, 7}, {[]int{4, 4, 4, 4}, 11}, {[]int{8, 8}, 9}} {
		if d, err := chooseClusterParams(c.drives, erasure.Scheme{}); err != nil || d.Replicas != c.want || d.Scheme.M < 4 {
			t.Errorf("%v: got %+v, %v; want %d replicas and at least 4 parity shards", c.drives, d, err, c.want)
		}
	}
}
