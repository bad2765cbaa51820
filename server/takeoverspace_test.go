package server

import (
	"testing"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

func TestConversionLimitFollowsTheFullestFileSystem(t *testing.T) {
	v := &cluster.View{Scheme: erasure.Scheme{K: 2, M: 2}}
	for i := range byte(4) {
		v.Drives = append(v.Drives, cluster.DriveView{ID: id.Drive{i}, Alive: true, State: metapb.Drive_ACTIVE,
			Status: node.Status{TotalBytes: 1000, FreeBytes: 650, FileSystem: uint64(i) + 1}})
	}
	for _, c := range []struct {
		name string
		last node.Status
		want int64
	}{
		{"equal drives", v.Drives[3].Status, 800},
		{"fuller drive", node.Status{TotalBytes: 1000, FreeBytes: 300}, 100},
		{"80% full", node.Status{TotalBytes: 1000, FreeBytes: 200}, 0},
		{"large reserve", node.Status{TotalBytes: 1000, FreeBytes: 650, ReserveBytes: 300}, 100},
		{"shared file system", v.Drives[0].Status, 400},
	} {
		if got := conversionLimit(v, map[id.Drive]node.Status{{3}: c.last}); got != c.want {
			t.Errorf("%s: %d bytes, want %d", c.name, got, c.want)
		}
	}
}
