package operations

import (
	"testing"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

func TestGapWithMissingVoterCountsAsLostQuorum(t *testing.T) {
	voters := []id.Drive{{1}, {2}, {3}}
	view := &cluster.View{Drives: make([]cluster.DriveView, 2)}
	for i := range view.Drives {
		view.Drives[i].ID, view.Drives[i].Alive = voters[i], true
	}
	for gap, want := range map[bool]int{false: 0, true: 1} {
		p := &clusterState{DriveSet: shardmove.NewDriveSet(view), groups: []raftgroup.GroupStatus{{Replicas: []raftgroup.ReplicaStatus{
			{Drive: voters[0], Voters: voters, Gap: gap},
			{Drive: voters[1], Voters: voters},
		}}}}
		if got := p.groupsWithoutQuorum(); got != want {
			t.Errorf("gap %t: %d groups without quorum, want %d", gap, got, want)
		}
	}
}
