package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/slowtest"
	"holdfast/meta/replica"
	"holdfast/meta/replica/replicatest"
)

// memberOn is what the leader of a group says of the member on a host's drive.
func (s *sim) memberOn(group uint32, i int) replica.MemberStatus {
	members := s.host(s.waitLeads(group)).Status(s.t.Context()).Groups[group].Members
	return members[slices.IndexFunc(members, func(m replica.MemberStatus) bool { return m.Drive == s.drives[i].ID })]
}

// TestAMemberThatWasAwayIsWellWhenItHasCaughtUp: until then its group is not whole, and no other drive may go.
func TestAMemberThatWasAwayIsWellWhenItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.put(1, 20)
		time.Sleep(5 * time.Second) // all have confirmed that
		lead := s.waitLeads(1)
		away := (lead + 1) % 3
		s.crash(away)
		s.put(1, 300) // more than a log keeps
		time.Sleep(5 * time.Second)
		last := s.host(lead).Status(t.Context()).Groups[1].Last
		s.chunk = 100 * time.Millisecond
		s.start(away)
		s.wait("the group is whole", time.Minute, func() bool { return s.host(s.waitLeads(1)).Status(t.Context()).Groups[1].Whole() })
		if has := s.host(away).Status(t.Context()).Groups[1].Replicas[0].Last; has < last {
			t.Errorf("the group is whole, but a member has entries up to %d of %d", has, last)
		}
		s.close()
	})
}

// TestAMemberWithoutStateIsNotWell, from its first message on until it has it, however long that takes.
func TestAMemberWithoutStateIsNotWell(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.cutLogs(1)
		bare := (s.waitLeads(1) + 1) % 3
		s.crash(bare)
		time.Sleep(5 * time.Second) // until it is missed
		s.chunk = 2 * time.Second
		s.loseTablesOf(bare, 0)
		for begin := time.Now(); !s.hasState(bare, 1); time.Sleep(5 * time.Millisecond) {
			if m := s.memberOn(1, bare); m.Well() {
				t.Fatalf("well without state, %s after it is back: %+v", time.Since(begin), m)
			}
		}
		s.wait("it is well", 10*time.Second, func() bool { m := s.memberOn(1, bare); return m.Well() })
		s.close()
	})
}

// TestALostDriveAfterLostTablesCostsNoMajority: while a member without state is among the two that commit, the third, which alone could
// lead without the other, must not be behind.
func TestALostDriveAfterLostTablesCostsNoMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.cutLogs(1)
		lead := s.waitLeads(1)
		bare := (lead + 1) % 3 // gets entries at once, and the third with the next heartbeat
		s.chunk = time.Second
		s.loseTablesOf(bare, 0)
		time.Sleep(2500 * time.Millisecond)
		if s.leads(1) != lead || s.hasState(bare, 1) {
			t.Fatal("nothing is tested")
		}
		s.put(1, 3)
		s.crash(lead) // for good
		s.wait("another leads", 20*time.Second, func() bool { return s.leads(1) >= 0 })
		s.put(1, 1)
		s.close()
	})
}

// TestAReplicaThatForgotAfterItGotItsStateIsLost: its log ends before its tables do, so it must not vote.
func TestAReplicaThatForgotAfterItGotItsStateIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.cutLogs(1)
		liar := (s.waitLeads(1) + 1) % 3
		s.crash(liar)
		s.drives[liar].KV = replicatest.NewKV() // writes out nothing but what it has to
		s.start(liar)
		s.wait("the state is back", 10*time.Second, func() bool { return s.hasState(liar, 1) })
		time.Sleep(time.Second)
		s.isolate(liar)
		s.crash(liar)
		s.drives[liar].Disk.Forget(20)
		s.cfg.Logger = testLogger(t) // the watch takes lost replicas for errors, and this one is lost
		s.start(liar)
		if r := s.host(liar).Status(t.Context()).Groups[1].Replicas; len(r) != 1 || r[0].Failed == "" {
			t.Errorf("it goes on: %+v", r)
		}
		s.close()
	})
}
