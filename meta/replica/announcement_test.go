package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/raftgroup"
)

// A follower that has not learned of a membership change may need the vote of a removed member, so
// the group must not count as healthy yet.
func TestFollowersAreNotReadyUntilChangeIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 41, 4, 3, 1)
		defer s.close()
		s.putKeys(1, 5)
		time.Sleep(40 * time.Second) // wait until the leaders are balanced
		lead := s.waitForLeader(1)
		from, to := s.pickMoveDrives(1, lead)
		s.setLatency(func(int, int) time.Duration { return 10 * time.Millisecond })
		moved := make(chan error, 1)
		go func() { moved <- s.host(lead).MoveReplica(t.Context(), 1, from, to) }()

		// Poll faster than a message travels, to see the change before any follower does.
		status, deadline := s.groupStatus(1), time.Now().Add(time.Minute)
		for slices.ContainsFunc(status.Members, func(m raftgroup.MemberStatus) bool { return m.Drive == from }) {
			if time.Now().After(deadline) {
				t.Fatal("the replica did not move")
			}
			time.Sleep(time.Millisecond)
			status = s.groupStatus(1)
		}
		for _, m := range status.Members {
			if m.Drive != status.Leader && m.Ready() {
				t.Errorf("member %d is ready before it can know the new configuration", m.RaftID)
			}
		}
		if err := <-moved; err != nil {
			t.Fatal(err)
		}
		s.waitUntil("all members are ready", time.Minute, func() bool {
			return !slices.ContainsFunc(s.groupStatus(1).Members, func(m raftgroup.MemberStatus) bool { return !m.Ready() })
		})
	})
}
