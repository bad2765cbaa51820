package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

func (s *sim) groupStatus(group uint32) raftgroup.GroupStatus {
	return s.host(s.waitForLeader(group)).Status(s.t.Context()).Groups[group]
}

func (s *sim) wantValue(group uint32, key string) {
	s.t.Helper()
	a, err := s.client().Query(s.t.Context(), group, &metapb.Query{Key: key})
	if err != nil || parseRegister(a.GetMessage()).value != "v" {
		s.t.Fatalf("key %s: %q, %v", key, a.GetMessage(), err)
	}
}

// With an odd seed, one of the two hosts crashes during the move.
func TestMoveOnlyReplica(t *testing.T) {
	for seed := range uint64(scaleForShort(10)) {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, seed, 2, 1, 1)
			s.putKeys(1, 30)
			from := s.waitForLeader(1)
			source, target := s.drives[from].ID, s.drives[1-from].ID
			move := func(timeout time.Duration) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				_ = s.host(s.waitForLeader(1)).MoveReplica(ctx, 1, source, target)
			}
			if seed%2 == 1 {
				move(time.Duration(seed) * 400 * time.Millisecond)
				victim := int(seed / 2 % 2)
				s.crash(victim)
				s.start(victim)
			}
			s.waitUntil("the move completes", time.Minute, func() bool {
				move(10 * time.Second)
				g := s.groupStatus(1)
				return len(g.Members) == 1 && g.Leader == target
			})
			s.crash(from)
			s.wantValue(1, "29")
			s.putKeys(1, 5)
			s.close()
		})
	}
}

// The survivors crash at different times after the recovery.
func TestForcedQuorumSurvivesRestart(t *testing.T) {
	for seed := range uint64(scaleForShort(8)) {
		synctest.Test(t, func(t *testing.T) {
			s := newHistorySim(t, seed, 5, 5)
			s.putKeys(1, 10)
			s.waitEqual(1)
			for i := 2; i < 5; i++ {
				s.crash(i)
			}
			time.Sleep(30 * time.Second)
			s.forceQuorum(1, false)
			for range 3 {
				time.Sleep(time.Duration(seed) * 400 * time.Millisecond)
				for i := range 2 {
					s.crash(i)
					s.start(i)
				}
				s.wantValue(1, "9")
				s.putKeys(1, 3)
			}
			s.expectQuarantined()
			s.grow(2)
			s.waitEqual(1)
			s.close()
		})
	}
}
