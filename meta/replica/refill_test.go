package replica_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/slowtest"
)

// A stateless replica still has its log. A group of three therefore stays available, without a
// membership change, when one drive loses its KV and another fails.
func TestStatelessReplicaStillVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.cfg.KeepEntries = 8
		s.putKeys(1, 300)
		time.Sleep(5 * time.Second)
		lead := s.waitForLeader(1)
		bare, gone := (lead+1)%3, (lead+2)%3
		before := raftIDsByDrive(t, s, 1)
		s.crash(bare)
		s.crash(gone)
		s.drives[bare].KV = replicatest.NewKV()
		s.start(bare)
		s.putKeys(1, 20) // needs the stateless replica's acknowledgments
		s.waitUntil("the state is restored", 10*time.Second, func() bool {
			index, _, err := s.host(bare).Hash(t.Context(), 1, s.drives[bare].ID)
			return err == nil && index > 300
		})
		if after := raftIDsByDrive(t, s, 1); len(after) != 3 || after[s.drives[bare].ID] != before[s.drives[bare].ID] {
			t.Errorf("the members were %v and are %v", before, after)
		}
		s.start(gone)
		s.crash(lead) // the refilled replica can now become leader
		s.putKeys(1, 20)
		s.start(lead)
		s.healAndVerify()
		s.close()
	})
}

// The stateless replica denies its vote to the only other member, and cannot lead without state. It
// must get a snapshot from that member, although it is not the leader.
func TestStatelessReplicaWithLongestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.forceLogTruncation(1)
		old := s.waitForLeader(1)
		s.isolate(old)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := s.host(old).Propose(ctx, 1, mustMarshal(putCommand("alone", "v"))); err == nil {
			t.Fatal("an entry was committed by one of three replicas")
		}
		gone := (old + 1) % 3
		s.crash(gone)
		s.wipeKV(old, time.Millisecond)
		s.mu.Lock()
		s.cut = map[[2]int]bool{}
		s.mu.Unlock()
		s.waitUntil("the two remaining replicas commit an entry", 20*time.Second, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := simRouter{s}.Propose(ctx, 1, mustMarshal(putCommand("k", "v")))
			return err == nil
		})
		s.waitUntil("the state is restored", 10*time.Second, func() bool { return s.hasState(old, 1) })
		s.start(gone)
		s.healAndVerify()
		s.close()
	})
}

// raftIDsByDrive returns the raft IDs of a group's members, keyed by drive.
func raftIDsByDrive(t *testing.T, s *sim, group uint32) map[[16]byte]uint64 {
	t.Helper()
	all := map[[16]byte]uint64{}
	for _, m := range s.host(s.waitForLeader(group)).Status(t.Context()).Groups[group].Members {
		all[m.Drive] = m.RaftID
	}
	return all
}

// wipeRandomKV crashes a random host and erases its KV, unless the previously wiped host is still
// waiting for its state.
func (s *sim) wipeRandomKV(wiped *int) {
	if *wiped >= 0 {
		h := s.host(*wiped)
		if h == nil {
			return
		}
		for g := range s.cfg.Groups + 1 {
			for _, r := range h.Status(s.t.Context()).Groups[g].Replicas {
				if r.Applied == 0 {
					return
				}
			}
		}
	}
	i := s.intN(len(s.hosts))
	s.crash(i)
	s.drives[i].KV = replicatest.NewKV()
	s.drives[i].KV.AutoFlush = 1 + uint64(s.intN(60))
	*wiped = i
	s.start(i)
}

// Replicas repeatedly lose their KV while power, disk and network faults are injected.
func TestLinearizableUnderKVLossAndFaults(t *testing.T) {
	slowtest.Integration(t)
	for n := range scaleForShort(*seeds) {
		seed := *seed0 + uint64(n)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(t, seed, 3+2*int(seed%2), 3+2*int(seed%2), 2)
				bare, lost := -1, 0
				h := s.runWorkload(40*time.Second, 5, func() {
					if s.intN(3) > 0 {
						s.injectRandomFault()
						return
					}
					was := bare
					if s.wipeRandomKV(&bare); bare != was {
						lost++
					}
				})
				h.checkLinearizable(t)
				s.close()
				t.Logf("%d operations, tables lost %d times", len(h.ops), lost)
				if len(h.ops) < 100 || lost == 0 {
					t.Error("nothing was tested")
				}
			})
		})
	}
}
