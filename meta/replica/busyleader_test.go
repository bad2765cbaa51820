package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

// A transfer would restart the snapshot, or block a change of members.
func TestSlowDiskDoesNotForceBusyLeaderToStepDown(t *testing.T) {
	for _, state := range []string{"idle", "sending", "joint"} {
		r := &replica{config: &raftgroup.Config{Members: map[uint64]id.Drive{1: {1}, 2: {2}}, Conf: &pb.ConfState{Voters: []uint64{1, 2}}}}
		r.hard.Commit = 1
		switch state {
		case "sending":
			r.sending = map[uint64]*transfer{2: {}}
		case "joint":
			r.config.Conf.VotersOutgoing = []uint64{1}
		}
		l := &loop{cfg: &Config{}, declined: map[id.Drive]uint64{{1}: slowDiskPenaltyTicks, {2}: slowDiskPenaltyTicks}}
		l.drive.ID = id.Drive{1}
		if reason, required := l.stepDownReason(r); reason == "" || required != (state == "idle") {
			t.Errorf("%s: got %q, required %t", state, reason, required)
		}
	}
}
