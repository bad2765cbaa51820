package replica_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// The leader starts a transfer to a member without knowing that it has just crashed. The member
// declines, and another takes over immediately.
func TestDeclinedTransferIsRedirected(t *testing.T) {
	for follower := 1; follower <= 2; follower++ {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3, 3, 1)
			leader := s.waitForLeader(1)
			s.putKeys(1, 3)
			time.Sleep(5 * time.Second)
			s.crash((leader + follower) % 3)
			s.startCrashed((leader + follower) % 3)
			go s.host(leader).Resign(t.Context())
			synctest.Wait()
			begin := time.Now()
			s.putKeys(1, 1)
			if took := time.Since(begin); took > 100*time.Millisecond || s.leaderHost(1) == leader {
				t.Errorf("a write took %s when host %d resigned; host %d leads", took, leader, s.leaderHost(1))
			}
			s.close()
		})
	}
}

// A leader whose replica is being moved keeps serving while the only other member is in its vote
// delay, and then transfers leadership.
func TestMoveWaitsForTargetVoteDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 4, 3, 1) // group 1 is on hosts 1 to 3
		s.putKeys(1, 5)
		leader := s.waitForLeader(1)
		away, crashed := leader%3+1, (leader+1)%3+1
		s.crash(away)
		time.Sleep(5 * time.Second)
		s.crash(crashed)
		s.startCrashed(crashed)
		s.putKeys(1, 1)
		go s.host(leader).MoveReplica(t.Context(), 1, s.drives[leader].ID, s.drives[0].ID)
		for range 40 {
			time.Sleep(100 * time.Millisecond)
			begin := time.Now()
			s.putKeys(1, 1)
			if took := time.Since(begin); took > 500*time.Millisecond {
				t.Errorf("a write took %s", took)
			}
		}
		if now := s.waitForLeader(1); now != crashed {
			t.Errorf("host %d leads, want %d", now, crashed)
		}
		s.close()
	})
}
