package replica_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
)

// noQuorumSim is a cluster in which group 1 has lost its quorum. Its last leader has uncommitted
// entries, on a drive where another group is still receiving writes.
type noQuorumSim struct {
	*sim
	leaderIndex int
	busyGroup   uint32
}

// newNoQuorumSim crashes the followers of group 1 and gives its leader n uncommitted entries of
// size bytes each.
func newNoQuorumSim(t *testing.T, s *sim, n, size int) noQuorumSim {
	s.putKeys(1, 5)
	st := noQuorumSim{sim: s, leaderIndex: s.waitForLeader(1)}
	members := func(group uint32) (at []int) {
		for _, m := range s.host(s.waitForLeader(group)).Status(t.Context()).Groups[group].Members {
			at = append(at, s.hostIndex(m.Drive))
		}
		return at
	}
	down := slices.DeleteFunc(members(1), func(i int) bool { return i == st.leaderIndex })
	for g := range s.cfg.Groups + 1 {
		left := slices.DeleteFunc(members(g), func(i int) bool { return slices.Contains(down, i) })
		if g != 1 && len(left) > 1 && slices.Contains(left, st.leaderIndex) {
			st.busyGroup = g
		}
	}
	for _, i := range down {
		s.crash(i)
	}
	s.putKeys(st.busyGroup, 1) // wait until the busy group has a leader again
	for range n {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		if _, err := s.host(st.leaderIndex).Propose(ctx, 1, mustMarshal(putCommand("k", strings.Repeat("x", size)))); err == nil {
			t.Fatal("entry was committed without a quorum")
		}
		cancel()
	}
	return st
}

// logBytes returns the size of the raft log that holds the uncommitted entries.
func (s noQuorumSim) logBytes() int64 {
	return s.host(s.leaderIndex).Status(s.t.Context()).Drives[0].LogBytes
}

// Uncommitted entries are rewritten at the end of the log, so that old segments can be removed.
func TestLogIsTruncatedWhileGroupHasNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newNoQuorumSim(t, newSim(t, 1, 5, 3, 4), 12, 1000)
		for range 10 {
			s.putKeys(s.busyGroup, 300)
			time.Sleep(5 * time.Second)
		}
		if n := s.logBytes(); n > 6*s.cfg.LogBytes {
			t.Errorf("log has %d bytes, but should be truncated above %d", n, s.cfg.LogBytes)
		}
		s.healAndVerify()
		s.close()
	})
}

// A large rewrite takes several records. A power loss between any two of them must not lose
// entries.
func TestPowerLossDuringRewriteLosesNoEntries(t *testing.T) {
	slowtest.Integration(t)
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		s := newNoQuorumSim(t, newSim(t, 1, 5, 3, 4), 5, 1_000_000)
		last := s.host(s.leaderIndex).Status(t.Context()).Groups[1].Replicas[0].Last
		s.drives[s.leaderIndex].Disk.Watch(func(replay func(raftlog.Replay) error) {
			if found, err := replica.LastIndexInLog(1, replay); err != nil || found != last {
				t.Errorf("a power loss now would leave entries up to %d, want %d: %v", found, last, err)
			}
		})
		s.drives[s.leaderIndex].Disk.SetSyncTime(1500 * time.Millisecond) // lets truncation checks run between the records
		before := s.logBytes()
		for range 30 {
			if _, err := s.client().Apply(t.Context(), s.busyGroup, putCommand("k", strings.Repeat("x", 1_000_000))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		if n := s.logBytes(); n > before+25_000_000 {
			t.Errorf("log was not truncated: it has %d bytes", n)
		}
		s.close()
	})
}
