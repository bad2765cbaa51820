package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftgroup"
)

// memberOnHost returns the leader's status for the group's member on host i.
func (s *sim) memberOnHost(group uint32, i int) raftgroup.MemberStatus {
	members := s.host(s.waitForLeader(group)).Status(s.t.Context()).Groups[group].Members
	return members[slices.IndexFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == s.drives[i].ID })]
}

// Until a returning member has caught up, its group is not stable and no other drive may be
// removed.
func TestReturningMemberIsReadyOnlyAfterCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.putKeys(1, 20)
		time.Sleep(5 * time.Second) // wait until all members have acknowledged the entries
		lead := s.waitForLeader(1)
		away := (lead + 1) % 3
		s.crash(away)
		s.putKeys(1, 300) // more entries than the log retains
		time.Sleep(5 * time.Second)
		last := s.host(lead).Status(t.Context()).Groups[1].Last
		s.chunkDelay = 100 * time.Millisecond
		s.start(away)
		s.waitUntil("the group is stable", time.Minute, func() bool { return s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1].Stable() })
		if has := s.host(away).Status(t.Context()).Groups[1].Replicas[0].Last; has < last {
			t.Errorf("the group is stable, but a member has entries only up to %d of %d", has, last)
		}
		s.close()
	})
}

// A stateless member must not be ready at any time between its first message and the end of its
// refill.
func TestStatelessMemberIsNotReady(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.forceLogTruncation(1)
		bare := (s.waitForLeader(1) + 1) % 3
		s.crash(bare)
		time.Sleep(5 * time.Second) // wait until the leader considers it inactive
		s.chunkDelay = 2 * time.Second
		s.wipeKV(bare, 0)
		for begin := time.Now(); !s.hasState(bare, 1); time.Sleep(5 * time.Millisecond) {
			if m := s.memberOnHost(1, bare); m.Ready() {
				t.Fatalf("stateless member is ready %s after its restart: %+v", time.Since(begin), m)
			}
		}
		s.waitUntil("the member is ready", 10*time.Second, func() bool { m := s.memberOnHost(1, bare); return m.Ready() })
		s.close()
	})
}

// While the eager follower is stateless, the third replica is the only one that could replace the
// leader. It must therefore not fall behind.
func TestLeaderLossDuringRefillKeepsQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.forceLogTruncation(1)
		lead := s.waitForLeader(1)
		bare := (lead + 1) % 3 // the eager follower; the third replica is normally lazy
		s.chunkDelay = time.Second
		s.wipeKV(bare, 0)
		time.Sleep(2500 * time.Millisecond)
		if s.leaderHost(1) != lead || s.hasState(bare, 1) {
			t.Fatal("test setup failed: the leader changed or the refill already finished")
		}
		s.putKeys(1, 3)
		s.crash(lead) // permanently
		s.waitUntil("another host leads", 20*time.Second, func() bool { return s.leaderHost(1) >= 0 })
		s.putKeys(1, 1)
		s.close()
	})
}

// The replica's log ends before the applied index in its KV, so it must not vote.
func TestReplicaWithLostWritesAfterRefillIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.forceLogTruncation(1)
		liar := (s.waitForLeader(1) + 1) % 3
		s.crash(liar)
		s.drives[liar].KV = replicatest.NewKV() // a KV that flushes only on request
		s.start(liar)
		s.waitUntil("the state is restored", 10*time.Second, func() bool { return s.hasState(liar, 1) })
		time.Sleep(time.Second)
		s.isolate(liar)
		s.crash(liar)
		s.drives[liar].Disk.DropLastRecords(20)
		s.cfg.Logger = testLogger(t) // bypass leaderWatch, which fails the test on a lost replica
		s.start(liar)
		if r := s.host(liar).Status(t.Context()).Groups[1].Replicas; len(r) != 1 || r[0].Failed == "" {
			t.Errorf("the replica is still running: %+v", r)
		}
		s.close()
	})
}
