package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// After a crash, a replica neither votes nor campaigns for two seconds. The leader must not
// transfer leadership to it during that time, because the pending transfer would block writes.
func TestNoLeadershipTransferDuringVoteDelay(t *testing.T) {
	worst := time.Duration(0)
	for offset := range 10 {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3, 3, 1)
			s.putKeys(1, 5)
			first := s.hostIndex(s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1].Members[0].Drive)
			s.crash(first)
			// the current leader has exceeded minTenureTicks
			time.Sleep(80*time.Second + time.Duration(offset)*time.Second)
			s.startCrashed(first)
			for range 60 {
				begin := time.Now()
				s.putKeys(1, 1)
				worst = max(worst, time.Since(begin))
				time.Sleep(50 * time.Millisecond)
			}
			s.close()
		})
	}
	if worst > 500*time.Millisecond {
		t.Errorf("a write took %s after a replica came back", worst)
	}
}

// Two followers crash a few seconds apart, and both decline leadership. When the leader resigns, it
// must choose the one that crashed first, whose vote delay is over.
func TestTransferAvoidsMostRecentlyCrashedMember(t *testing.T) {
	for last := range 3 {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3, 3, 4)
			first, leader := (last+1)%3, (last+2)%3
			for _, i := range []int{first, last} {
				s.crash(i)
				time.Sleep(5 * time.Second)
				s.startCrashed(i)
				time.Sleep(time.Second)
			}
			go s.host(leader).Resign(t.Context())
			begin := time.Now()
			for group := range uint32(5) {
				s.putKeys(group, 1)
			}
			if took := time.Since(begin); took > 500*time.Millisecond {
				t.Errorf("writes took %s when the leader resigned", took)
			}
			s.close()
		})
	}
}

// One follower is offline. The other has just crashed and declines leadership for two seconds.
func TestResigningLeaderServesUntilTargetIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		leader := s.waitForLeader(1)
		crashed, away := (leader+1)%3, (leader+2)%3
		s.crash(away)
		time.Sleep(3 * time.Second) // wait until the leader considers it inactive
		s.crash(crashed)
		s.startCrashed(crashed)
		time.Sleep(700 * time.Millisecond) // wait until it has declined
		go s.host(leader).Resign(t.Context())
		for range 20 {
			begin := time.Now()
			s.putKeys(1, 1)
			if took := time.Since(begin); took > 500*time.Millisecond {
				t.Errorf("a write took %s when the leader resigned", took)
			}
			time.Sleep(50 * time.Millisecond)
		}
		s.close()
	})
}

// The previous leader has approved its own removal but still appears healthy. The new leader must
// not approve a second removal.
func TestNewLeaderDelaysRemovalApproval(t *testing.T) {
	for offset := range 10 {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3, 3, 1)
			first := s.waitForLeader(1)
			s.putKeys(1, 3)
			time.Sleep(10*time.Second + time.Duration(offset)*100*time.Millisecond)
			if err := s.checkRemovable(1, s.hostDrives(first)[0].ID); err != nil {
				t.Fatalf("removal denied in a healthy group: %v", err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			s.host(first).Resign(ctx)
			cancel()
			next := s.waitForLeader(1)
			time.Sleep(400 * time.Millisecond) // the drive is about to be closed
			s.crash(first)
			for i := range 3 {
				if i != first {
					if err := s.checkRemovable(1, s.hostDrives(i)[0].ID); !kind.Is(err, kind.Conflict) {
						t.Errorf("offset %d: leader on host %d approved the removal of a second drive of three, on host %d: %v", offset, next, i, err)
					}
				}
			}
			s.close()
		})
	}
}

// startCrashed is like start, but marks the host's drives as not closed cleanly.
func (s *sim) startCrashed(i int) {
	cfg := s.cfg
	cfg.Transport = simTransport{s, i}
	for _, d := range s.hostDrives(i) {
		d.Restart()
		handle := d.Handle()
		handle.Crashed = true
		cfg.Drives = append(cfg.Drives, handle)
	}
	h, err := replica.Open(s.t.Context(), cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts[i] = h
}
