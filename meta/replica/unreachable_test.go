package replica_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
)

// The preferred leader is behind a firewall. It campaigns, and its log is as new as that of an idle
// group.
func TestLeadershipIsNotOfferedToUnreachableMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var deaf atomic.Int32
		deaf.Store(-1)
		s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
			s.cfg.IsOffline = func(d id.Drive) bool { return s.hostIndex(d) == int(deaf.Load()) }
		})
		preferred := s.waitForLeader(1)
		s.crash(preferred)
		s.waitUntil("another host leads", time.Minute, func() bool { return s.leaderHost(1) >= 0 })
		s.start(preferred)
		s.putKeys(1, 1)
		time.Sleep(10 * time.Second)
		s.mu.Lock()
		for i := range s.hosts {
			s.cut[[2]int{i, preferred}] = true
		}
		s.mu.Unlock()
		deaf.Store(int32(preferred))
		time.Sleep(2 * time.Minute)
		start := time.Now()
		if s.putKeys(1, 1); time.Since(start) > 100*time.Millisecond {
			t.Errorf("a write took %v", time.Since(start))
		}
		s.close()
	})
}
