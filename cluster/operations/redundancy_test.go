package operations

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/replicaplan"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

func TestReplicaMoveKeepsFullRedundancy(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
	w.status[0].Joint = true
	w.status[1].Members = append(w.status[1].Members, raftgroup.MemberStatus{RaftID: 9, Drive: driveID(0, 6)})
	s := o.Status(t.Context())
	if !s.Redundancy.Full || len(s.Trouble) > 0 {
		t.Errorf("full %v, problems %q", s.Redundancy.Full, s.Trouble)
	}
	if s.repaired {
		t.Error("a node may be stopped during a membership change")
	}
}

func TestStatusMentionsReviveOnlyWithoutQuorum(t *testing.T) {
	for dead, want := range []bool{false, false, true} {
		w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
		g := &w.status[1]
		var drives []id.Drive
		for _, m := range g.Members {
			drives = append(drives, m.Drive)
		}
		w.kill(drives[:dead]...)
		*g = raftgroup.GroupStatus{Group: 1, Replicas: []raftgroup.ReplicaStatus{{Drive: drives[2], RaftID: 3, Voters: drives}}}
		if text := strings.Join(o.Status(t.Context()).Trouble, "\n"); strings.Contains(text, "admin revive") != want {
			t.Errorf("%d of 3 drives offline: %s", dead, text)
		}
	}
}

func TestLostDataIsNotFullRedundancy(t *testing.T) {
	_, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
	k.stats.Lost = 1
	if s := o.Status(t.Context()); s.Redundancy.Full || !s.repaired || len(s.Trouble) != 1 {
		t.Errorf("full %v, repaired %v, problems %q", s.Redundancy.Full, s.repaired, s.Trouble)
	}
}

// A move transfers leadership, and the new leader needs a moment to check its repair queue.
func TestStatusWaitsForNewLeaderDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
		k.busy, o.cfg.Replicas = true, func() replicaplan.Progress { return replicaplan.Progress{LeftReplicas: 1} }
		time.AfterFunc(100*time.Millisecond, func() {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.busy = false
		})
		if s := o.Status(t.Context()); !s.Redundancy.Full {
			t.Errorf("redundancy is not full: %q", s.Trouble)
		}
	})
}
