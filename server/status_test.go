package server

import (
	"testing"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// Followers must report that a leader exists. Otherwise the no-leader alert would fire whenever the
// leader's node cannot be scraped.
func TestFollowersReportTheirLeader(t *testing.T) {
	for name, c := range map[string]struct {
		g      raftgroup.GroupStatus
		leader bool
	}{
		"leads":           {raftgroup.GroupStatus{Leader: id.Drive{1}, Replicas: []raftgroup.ReplicaStatus{{Leader: 1}}}, true},
		"follows":         {raftgroup.GroupStatus{Replicas: []raftgroup.ReplicaStatus{{}, {Leader: 2}}}, true},
		"knows no leader": {raftgroup.GroupStatus{Replicas: []raftgroup.ReplicaStatus{{}}}, false},
	} {
		if toGroupStats(&c.g).Leader != c.leader {
			t.Errorf("a node that %s reports %t", name, !c.leader)
		}
	}
}

func TestLostDriveReducesRedundancyUntilItIsRetired(t *testing.T) {
	for state, want := range map[metapb.Drive_State]bool{metapb.Drive_ACTIVE: false, metapb.Drive_GONE: false, metapb.Drive_RETIRED: true} {
		if got := allDrivesUp([]cluster.DriveView{{Alive: true}, {State: state}}); got != want {
			t.Errorf("offline drive in state %s: allDrivesUp = %t, want %t", state, got, want)
		}
	}
}
