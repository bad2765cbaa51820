package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
)

// While a host is partitioned, its replica and all other members that it knows are replaced. The
// replica must still be notified of its removal when the partition ends.
func TestIsolatedReplicaLearnsOfRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 7, 6, 3, 1)
		s.putKeys(1, 5)
		members := func() (drives []id.Drive) {
			for _, m := range s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1].Members {
				drives = append(drives, m.Drive)
			}
			return drives
		}
		old := members()
		away := s.hostIndex(old[slices.IndexFunc(old, func(d id.Drive) bool { return s.hostIndex(d) != s.leaderHost(1) })])
		s.isolate(away)
		for _, d := range s.drives {
			if slices.Contains(old, d.ID) {
				continue
			}
			from := old[slices.IndexFunc(old, func(d id.Drive) bool { return slices.Contains(members(), d) })]
			s.waitUntil("the move succeeds", time.Minute, func() bool {
				return s.host(s.waitForLeader(1)).MoveReplica(t.Context(), 1, from, d.ID) == nil
			})
		}
		if now := members(); slices.ContainsFunc(now, func(d id.Drive) bool { return slices.Contains(old, d) }) {
			t.Fatalf("members %v still overlap the old members %v", now, old)
		}
		s.mu.Lock()
		s.cut = map[[2]int]bool{}
		s.mu.Unlock()
		s.waitUntil("the old replica is dropped", 20*time.Second, func() bool {
			return len(s.host(away).Status(t.Context()).Groups[1].Replicas) == 0
		})
		s.healAndVerify()
	})
}

// The log is slower than the KV here, so the replica's state could be deleted before its tombstone
// is durable.
func TestPowerLossAfterRemovalReportsNoLostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 4, 1, 3, 1, func(s *sim) {
			for _, d := range s.drives {
				d.KV.AutoFlush = 1
			}
		})
		for range 5 {
			s.putKeys(1, 200) // enough to truncate the log
			time.Sleep(3 * time.Second)
		}
		lead, from, to := s.waitForLeader(1), -1, 0+1+2+3
		for _, m := range s.host(lead).Status(t.Context()).Groups[1].Members {
			to -= s.hostIndex(m.Drive)
			if s.hostIndex(m.Drive) != lead {
				from = s.hostIndex(m.Drive)
			}
		}
		s.hangDisks(from, 20*time.Second)
		s.moveOnLeader(1, s.drives[from].ID, s.drives[to].ID)
		s.waitUntil("the replica is dropped", 10*time.Second, func() bool { return len(s.host(from).Status(t.Context()).Groups[1].Replicas) == 0 })
		s.crash(from)
		s.start(from) // fails the test if a replica is lost
		s.healAndVerify()
		s.close()
	})
}
