package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// isolateFollower partitions the follower after the leader of group 1 and waits until it is
// inactive. No learner can be created until dropLearnerMessages is cleared.
func (s *sim) isolateFollower() (lead, isolated, third int, old raftgroup.MemberStatus) {
	s.putKeys(1, 5)
	time.Sleep(10 * time.Second)
	lead = s.waitForLeader(1)
	isolated, third = (lead+1)%3, (lead+2)%3
	old = s.memberOnHost(1, isolated)
	s.dropLearnerMessages.Store(true)
	s.isolate(isolated)
	time.Sleep(5 * time.Second)
	return lead, isolated, third, old
}

// startAndAbortRebuild starts to rebuild a replica in place, and cancels the move after the learner
// was added.
func (s *sim) startAndAbortRebuild(lead int, old raftgroup.MemberStatus) {
	s.t.Helper()
	ctx, interrupt := context.WithTimeout(s.t.Context(), time.Second)
	defer interrupt()
	if err := s.host(lead).MoveReplica(ctx, 1, old.Drive, old.Drive); err == nil {
		s.t.Fatal("the move completed although its learner is unreachable")
	}
}

// An unresponsive voter gets a learner on its own drive, and responds again before the learner is
// created. The move must not count as complete. Otherwise a second removal could be approved,
// leaving one of three voters.
func TestVoterBeingReplacedStaysLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		defer s.close()
		lead, silent, third, old := s.isolateFollower()
		moved := make(chan error, 1)
		go func() { moved <- s.host(lead).MoveReplica(t.Context(), 1, old.Drive, old.Drive) }()
		s.waitUntil("there is a learner", time.Second, func() bool { return len(s.host(lead).Status(t.Context()).Groups[1].Members) == 4 })
		s.reconnect()
		time.Sleep(3 * time.Second)
		if s.checkRemovable(1, s.drives[third].ID) == nil {
			t.Error("a second removal was approved although the learner is about to drop a voter")
		}
		s.dropLearnerMessages.Store(false)
		if err := <-moved; err != nil {
			t.Fatal(err)
		}
		if now := s.memberOnHost(1, silent); now.RaftID == old.RaftID || !now.Voter {
			t.Errorf("the move is done, but the member is %+v", now)
		}
	})
}

// The group had a quorum without the voter when the learner was added. The voter then returns, and
// another member fails.
func TestLearnerDoesNotDropNeededVoter(t *testing.T) {
	for _, leaderDies := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3, 3, 1)
			defer s.close()
			lead, _, dead, old := s.isolateFollower()
			if leaderDies {
				dead = lead
			}
			s.startAndAbortRebuild(lead, old)
			s.reconnect()
			s.crash(dead)
			time.Sleep(5 * time.Second)
			s.dropLearnerMessages.Store(false)
			time.Sleep(5 * time.Second)
			if s.leaderHost(1) < 0 {
				t.Fatalf("leader crashed: %v; two healthy voters have no leader", leaderDies)
			}
			s.putKeys(1, 1)
			if err := s.host(s.waitForLeader(1)).MoveReplica(t.Context(), 1, old.Drive, old.Drive); !kind.Is(err, kind.Conflict) {
				t.Errorf("move without a quorum: got %v, want a conflict", err)
			}
		})
	}
}

// An operator forces a quorum on the last replica, whose drive also has a learner that was never
// created.
func TestLearnerDoesNotDropLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		defer s.close()
		lead, last, third, old := s.isolateFollower()
		s.startAndAbortRebuild(lead, old)
		s.reconnect()
		time.Sleep(3 * time.Second)
		s.crash(lead)
		s.crash(third)
		time.Sleep(10 * time.Second)
		s.dropLearnerMessages.Store(false)
		s.forceQuorum(1, false)
		time.Sleep(10 * time.Second)
		if !s.hasState(last, 1) || s.leaderHost(1) != last {
			t.Fatal("the last replica is gone")
		}
		s.putKeys(1, 1)
		if err := s.host(last).MoveReplica(t.Context(), 1, old.Drive, old.Drive); err != nil {
			t.Fatal(err)
		}
		if now := s.memberOnHost(1, last); now.RaftID != old.RaftID || now.Lost {
			t.Errorf("the learner is not needed, but the member is %+v", now)
		}
	})
}

// Once the learner exists, the voter on its drive is gone. The move must therefore continue even if
// another member fails.
func TestStartedLearnerContinuesAfterSecondFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) { s.chunkDelay = 5 * time.Second })
		defer s.close()
		s.forceLogTruncation(1)
		time.Sleep(10 * time.Second)
		lead := s.waitForLeader(1)
		first, second := s.drives[(lead+1)%3].ID, s.drives[(lead+2)%3].ID
		s.host(s.hostIndex(first)).MarkStateInvalid(1, first)
		time.Sleep(3 * time.Second)
		moved := make(chan error, 1)
		go func() { moved <- s.host(lead).MoveReplica(t.Context(), 1, first, first) }()
		time.Sleep(2 * time.Second) // the snapshot is now in flight
		s.host(s.hostIndex(second)).MarkStateInvalid(1, second)
		s.isolate(s.hostIndex(first)) // long enough for the learner to become inactive and the snapshot to fail
		time.Sleep(15 * time.Second)
		s.reconnect()
		if err := <-moved; err != nil {
			t.Fatal(err)
		}
		if !s.memberOnHost(1, s.hostIndex(second)).Lost {
			t.Fatal("the second replica is not reported as lost")
		}
		if err := s.host(lead).MoveReplica(t.Context(), 1, second, second); err != nil {
			t.Fatal(err)
		}
	})
}
