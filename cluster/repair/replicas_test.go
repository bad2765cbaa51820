package repair

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/replica"
)

// slowReplicaGroups simulates replica moves that take minutes. A move starts over if it is left
// unattended for 30 seconds, because the leader removes the learner.
type slowReplicaGroups struct {
	*fakeGroups
	begun, left map[uint32]time.Time
}

func (s *slowReplicaGroups) MoveReplica(ctx context.Context, group uint32, _, _ id.Drive) error {
	if time.Since(s.left[group]) > 30*time.Second {
		s.begun[group] = time.Now()
	}
	defer func() { s.left[group] = time.Now() }()
	select {
	case <-time.After(time.Until(s.begun[group].Add(5 * time.Minute))):
		s.status.Groups[group].Members[0].Lost = false
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Slow moves in several groups must all complete, one after the other.
func TestSlowReplicaMovesComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 7)
		g := &slowReplicaGroups{newGroupsLeading(0, 1, 2, 3), map[uint32]time.Time{}, map[uint32]time.Time{}}
		for n := range uint32(4) {
			lost := replica.MemberStatus{RaftID: 1, Drive: w.drives[1].Status().ID, Voter: true, Active: true, Lost: true}
			g.status.Groups = append(g.status.Groups, replica.GroupStatus{Group: n, Members: []replica.MemberStatus{lost}})
		}
		w.repair.cfg.Groups = g
		since := map[memberKey]time.Time{}
		for begin := time.Now(); time.Since(begin) < time.Hour; time.Sleep(pollInterval) {
			w.repair.repairReplicas(t.Context(), since)
		}
		if missing := w.repair.missingReplicas(t.Context()); len(missing) > 0 {
			t.Errorf("%d of 4 are still missing after an hour", len(missing))
		}
	})
}

// moveRecorder records the targets of replica moves.
type moveRecorder struct {
	*fakeGroups
	to []id.Drive
}

func (r *moveRecorder) MoveReplica(_ context.Context, _ uint32, _, to id.Drive) error {
	r.to = append(r.to, to)
	return nil
}

// A group must have at most one replica per drive. The test covers a replica that is being rebuilt
// in place, and a drive that already has two replicas.
func TestReplicaTargetAvoidsMemberDrives(t *testing.T) {
	w := newTestEnv(t, 7)
	drive := func(n int) id.Drive { return w.drives[n].Status().ID }
	voter := func(raftID uint64, n int) replica.MemberStatus {
		return replica.MemberStatus{RaftID: raftID, Drive: drive(n), Voter: true}
	}
	rebuilding := []replica.MemberStatus{voter(1, 0), voter(2, 1), voter(3, 2), {RaftID: 4, Drive: drive(2)}}
	twice := []replica.MemberStatus{voter(1, 0), voter(2, 1), voter(3, 1)}
	w.drives[0].SetOffline(true)
	w.layout.updateDrive(drive(0), setOffline)
	for _, c := range []struct {
		members []replica.MemberStatus
		missing int
	}{{rebuilding, 0}, {twice, 1}} {
		g := &moveRecorder{fakeGroups: newGroupsLeading(1)}
		g.status.Groups = []replica.GroupStatus{{Group: 1, Members: c.members}}
		w.repair.cfg.Groups = g
		if err := w.repair.moveReplica(t.Context(), missingReplica{c.members[c.missing], 1, "a test"}); err != nil {
			t.Fatal(err)
		}
		if len(g.to) != 1 || g.to[0] == drive(0) || g.to[0] == drive(1) || g.to[0] == drive(2) {
			t.Errorf("%+v: replica %d moves to %v", c.members, c.members[c.missing].RaftID, g.to)
		}
	}
}
