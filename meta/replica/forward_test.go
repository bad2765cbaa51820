package replica_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/slowtest"
	"holdfast/meta/replica"
)

// noQuorumSim is a cluster in which group 1 has lost its quorum. Its last leader has uncommitted
// entries, on a drive where another group is still receiving writes.
type stranded struct {
	*sim
	at   int
	busy uint32
}

// newNoQuorumSim crashes the followers of group 1 and gives its leader n uncommitted entries of
// size bytes each.
func strand(t *testing.T, s *sim, n, size int) stranded {
	s.put(1, 5)
	st := stranded{sim: s, at: s.waitLeads(1)}
	members := func(group uint32) (at []int) {
		for _, m := range s.host(s.waitLeads(group)).Status(t.Context()).Groups[group].Members {
			at = append(at, s.at(m.Drive))
		}
		return at
	}
	down := slices.DeleteFunc(members(1), func(i int) bool { return i == st.at })
	for g := range s.cfg.Groups + 1 {
		left := slices.DeleteFunc(members(g), func(i int) bool { return slices.Contains(down, i) })
		if g != 1 && len(left) > 1 && slices.Contains(left, st.at) {
			st.busy = g
		}
	}
	for _, i := range down {
		s.crash(i)
	}
	s.put(st.busy, 1) // wait until the busy group has a leader again
	for range n {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		if _, err := s.host(st.at).Propose(ctx, 1, encode(put("k", strings.Repeat("x", size)))); err == nil {
			t.Fatal("entry was committed without a quorum")
		}
		cancel()
	}
	return st
}

// logBytes returns the size of the raft log that holds the uncommitted entries.
func (s stranded) logBytes() int64 { return s.host(s.at).Status(s.t.Context()).Drives[0].LogBytes }

// Uncommitted entries are rewritten at the end of the log, so that old segments can be removed.
func TestALogStaysSmallAlthoughAGroupHasNoMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := strand(t, newSim(t, 1, 5, 3, 4), 12, 1000)
		for range 10 {
			s.put(s.busy, 300)
			time.Sleep(5 * time.Second)
		}
		if n := s.logBytes(); n > 6*s.cfg.LogBytes {
			t.Errorf("log has %d bytes, but should be truncated above %d", n, s.cfg.LogBytes)
		}
		s.settle()
		s.close()
	})
}

// A large rewrite takes several records. A power loss between any two of them must not lose
// entries.
func TestAPowerCutWhileEntriesAreWrittenForwardLosesNone(t *testing.T) {
	slowtest.Integration(t)
	heavy(t)
	synctest.Test(t, func(t *testing.T) {
		s := strand(t, newSim(t, 1, 5, 3, 4), 5, 1_000_000)
		last := s.host(s.at).Status(t.Context()).Groups[1].Replicas[0].Last
		s.drives[s.at].Disk.Watch(func(replay func(replica.Replay) error) {
			if found, err := replica.LastInLog(1, replay); err != nil || found != last {
				t.Errorf("a power loss now would leave entries up to %d, want %d: %v", found, last, err)
			}
		})
		s.drives[s.at].Disk.Slow(1500 * time.Millisecond) // lets truncation checks run between the records
		before := s.logBytes()
		for range 30 {
			if _, err := s.client().Apply(t.Context(), s.busy, put("k", strings.Repeat("x", 1_000_000))); err != nil {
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
