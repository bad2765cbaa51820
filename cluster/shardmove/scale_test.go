package shardmove

import (
	"testing"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// uniformView returns a cluster whose nodes each have the given numbers of drives.
func uniformView(nodes, data, metadata int) *cluster.View {
	v := &cluster.View{Scheme: erasure.Scheme{K: 12, M: 4}}
	for n := range nodes {
		name := id.Node{byte(n + 1)}
		v.Nodes = append(v.Nodes, cluster.NodeView{ID: name, Storage: true, Alive: true, State: metapb.Node_ACTIVE})
		for d := range data + metadata {
			v.Drives = append(v.Drives, cluster.DriveView{ID: id.Drive{name[0], byte(d)}, Node: name, Alive: true, State: metapb.Drive_ACTIVE, Metadata: d >= data})
		}
	}
	return v
}

func TestLimitsScaleWithDrivesPerNode(t *testing.T) {
	for drives, want := range map[int]int64{0: 1, 1: 1, 7: 1, 12: 3, 60: MaxScale} {
		const limit = 1 << 20
		s := NewDriveSet(uniformView(6, drives, 2))
		if admitted := limit * MaxScale / s.ScaleWeight(limit); s.Scale() != want || admitted != want {
			t.Errorf("%d drives per node: scale %d, and a semaphore admits %d times its basic limit; want %d", drives, s.Scale(), admitted, want)
		}
	}
}

func TestOnlyNewClustersWithMetadataDrivesLimitTheirVoters(t *testing.T) {
	for _, c := range []struct{ metadata, maxVoters, want int }{{2, 5, 5}, {2, 0, 9}, {0, 5, 9}} {
		v := uniformView(12, 12, c.metadata)
		v.MaxVoters = c.maxVoters
		if voters, _ := NewDriveSet(v).DesiredReplicaCounts(); voters != c.want {
			t.Errorf("%+v: %d voters", c, voters)
		}
	}
}
