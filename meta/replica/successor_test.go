package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// silenceAFollower cuts off the follower after the leader of group 1, until it is missed. No learner begins until deafLearners is cleared.
func (s *sim) silenceAFollower() (lead, silent, third int, old replica.MemberStatus) {
	s.put(1, 5)
	time.Sleep(10 * time.Second)
	lead = s.waitLeads(1)
	silent, third = (lead+1)%3, (lead+2)%3
	old = s.memberOn(1, silent)
	s.deafLearners.Store(true)
	s.isolate(silent)
	time.Sleep(5 * time.Second)
	return lead, silent, third, old
}

// leaveALearner begins to make a replica anew, and breaks off when it has a learner.
func (s *sim) leaveALearner(lead int, old replica.MemberStatus) {
	s.t.Helper()
	ctx, interrupt := context.WithTimeout(s.t.Context(), time.Second)
	defer interrupt()
	if err := s.host(lead).MoveReplica(ctx, 1, old.Drive, old.Drive); err == nil {
		s.t.Fatal("the move is done without its learner")
	}
}

// TestAVoterWithASuccessorDoesNotComeBack: it was silent, got a learner on its own drive, and answers again before that begins and ends it.
// The move counted as done then, a second drive was let go, and the group had one voter of three for good.
func TestAVoterWithASuccessorDoesNotComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		defer s.close()
		lead, silent, third, old := s.silenceAFollower()
		moved := make(chan error, 1)
		go func() { moved <- s.host(lead).MoveReplica(t.Context(), 1, old.Drive, old.Drive) }()
		s.wait("there is a learner", time.Second, func() bool { return len(s.host(lead).Status(t.Context()).Groups[1].Members) == 4 })
		s.reconnect()
		time.Sleep(3 * time.Second)
		if s.spare(1, s.drives[third].ID) == nil {
			t.Error("a second drive may go, although the learner is about to end a voter")
		}
		s.deafLearners.Store(false)
		if err := <-moved; err != nil {
			t.Fatal(err)
		}
		if now := s.memberOn(1, silent); now.RaftID == old.RaftID || !now.Voter {
			t.Errorf("the move is done, but the member is %+v", now)
		}
	})
}

// TestALearnerEndsNoVoterThatIsNeeded: there was a majority without it when the learner was added. Then it came back, and another died.
func TestALearnerEndsNoVoterThatIsNeeded(t *testing.T) {
	for _, leaderDies := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3, 3, 1)
			defer s.close()
			lead, _, dead, old := s.silenceAFollower()
			if leaderDies {
				dead = lead
			}
			s.leaveALearner(lead, old)
			s.reconnect()
			s.crash(dead)
			time.Sleep(5 * time.Second)
			s.deafLearners.Store(false)
			time.Sleep(5 * time.Second)
			if s.leads(1) < 0 {
				t.Fatalf("the leader died: %v; two sound voters have no leader", leaderDies)
			}
			s.put(1, 1)
			if err := s.host(s.waitLeads(1)).MoveReplica(t.Context(), 1, old.Drive, old.Drive); !kind.Is(err, kind.Conflict) {
				t.Errorf("a move that cannot go on: %v", err)
			}
		})
	}
}

// TestALearnerEndsNoLeader: an operator lets a group go on from its last replica, whose drive has a learner that never began.
func TestALearnerEndsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		defer s.close()
		lead, last, third, old := s.silenceAFollower()
		s.leaveALearner(lead, old)
		s.reconnect()
		time.Sleep(3 * time.Second)
		s.crash(lead)
		s.crash(third)
		time.Sleep(10 * time.Second)
		s.deafLearners.Store(false)
		s.goOn(1, false)
		time.Sleep(10 * time.Second)
		if !s.hasState(last, 1) || s.leads(1) != last {
			t.Fatal("the last replica is gone")
		}
		s.put(1, 1)
		if err := s.host(last).MoveReplica(t.Context(), 1, old.Drive, old.Drive); err != nil {
			t.Fatal(err)
		}
		if now := s.memberOn(1, last); now.RaftID != old.RaftID || now.Lost {
			t.Errorf("the learner is not needed, but the member is %+v", now)
		}
	})
}

// TestALearnerThatHasBegunGoesOn: the voter on its drive is gone by then, and the group needs it all the more if another one fails.
func TestALearnerThatHasBegunGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimWith(t, 1, 3, 1, 3, 1, func(s *sim) { s.chunk = 5 * time.Second })
		defer s.close()
		s.cutLogs(1)
		time.Sleep(10 * time.Second)
		lead := s.waitLeads(1)
		first, second := s.drives[(lead+1)%3].ID, s.drives[(lead+2)%3].ID
		s.host(s.at(first)).MakeSenseless(1, first)
		time.Sleep(3 * time.Second)
		moved := make(chan error, 1)
		go func() { moved <- s.host(lead).MoveReplica(t.Context(), 1, first, first) }()
		time.Sleep(2 * time.Second) // its snapshot is on the way
		s.host(s.at(second)).MakeSenseless(1, second)
		s.isolate(s.at(first)) // long enough to be missed, and for the snapshot to fail
		time.Sleep(15 * time.Second)
		s.reconnect()
		if err := <-moved; err != nil {
			t.Fatal(err)
		}
		if !s.memberOn(1, s.at(second)).Lost {
			t.Fatal("the second replica is well")
		}
		if err := s.host(lead).MoveReplica(t.Context(), 1, second, second); err != nil {
			t.Fatal(err)
		}
	})
}
