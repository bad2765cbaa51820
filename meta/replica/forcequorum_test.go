package replica_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// Three of five replicas are permanently lost, and the group grows again from one survivor.
// No acknowledged write may be lost, even if the lost replicas return.
func TestForceQuorumAfterMajorityLoss(t *testing.T) {
	slowtest.Integration(t)
	for seed := range uint64(scaleForShort(30)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testForceQuorum(t, seed) })
		})
	}
}

func testForceQuorum(t *testing.T, seed uint64) {
	s := newHistorySim(t, seed, 9, 5)
	s.putKeys(1, 30)
	s.waitEqual(1) // entries that only the lost replicas had would not survive
	var members, lost, left []int
	for _, m := range s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1].Members {
		members = append(members, s.hostIndex(m.Drive))
	}
	s.mu.Lock()
	s.rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	s.mu.Unlock()
	lost, left = members[:3], members[3:]
	for _, i := range lost {
		s.crash(i)
	}
	if seed%2 == 0 { // restart the survivors too
		for _, i := range left {
			s.crash(i)
			s.start(i)
		}
	}
	time.Sleep(30 * time.Second)
	if lead := s.leaderHost(1); lead >= 0 {
		t.Fatalf("host %d leads with two of five replicas", lead)
	}
	s.forceQuorum(1, seed%5 == 1)
	s.waitUntil("the group has a leader", 10*time.Second, func() bool { return s.leaderHost(1) >= 0 })
	c := s.client()
	for i := range 30 {
		if a, err := c.Query(t.Context(), 1, &metapb.Query{Key: fmt.Sprint(i)}); err != nil || parseRegister(a.GetMessage()).value != "v" {
			t.Errorf("key %d: %q, %v", i, a.GetMessage(), err)
		}
	}
	s.putKeys(1, 40)
	if seed%3 == 0 { // bring back the lost replicas, which form a quorum of their own
		for _, i := range lost {
			s.start(i)
		}
		time.Sleep(time.Duration(s.intN(10_000)) * time.Millisecond)
	}
	time.Sleep(30 * time.Second)
	s.grow(5)
	s.putKeys(1, 50)
	s.waitEqual(1)
	time.Sleep(2 * time.Minute) // leadership may move, now that the other members can vote again
	if _, err := c.Apply(t.Context(), 1, putCommand("last", "v")); err != nil {
		t.Fatal(err)
	}
	for range 2 { // crash two successive leaders of the five members
		s.crash(s.waitForLeader(1))
	}
	if a, err := c.Query(t.Context(), 1, &metapb.Query{Key: "last"}); err != nil || parseRegister(a.GetMessage()).value != "v" {
		t.Errorf("an acknowledged write was lost after two of five members failed: %q, %v", a.GetMessage(), err)
	}
	s.close()
}

// forceQuorum forces a quorum on the group's most up-to-date surviving replica. If abandonSurvivors
// is true, it also declares the other survivors lost, as if they had been unreachable.
func (s *sim) forceQuorum(group uint32, abandonSurvivors bool) {
	s.t.Helper()
	var survivors []id.Drive
	var best raftgroup.ReplicaStatus
	for i := range s.hosts {
		h := s.host(i)
		if h == nil {
			continue
		}
		for _, r := range h.Status(s.t.Context()).Groups[group].Replicas {
			if survivors = append(survivors, r.Drive); r.NewerThan(&best) {
				best = r
			}
		}
	}
	if abandonSurvivors {
		survivors = nil
	}
	if err := s.host(s.hostIndex(best.Drive)).Restore(s.t.Context(), forceRequest(best.Drive, survivors...)); err != nil {
		s.t.Fatal(err)
	}
}

// findFreeDrive returns a drive on a running host that has no replica of the group.
func (s *sim) findFreeDrive(group uint32) id.Drive {
	members := s.host(s.waitForLeader(group)).Status(s.t.Context()).Groups[group].Members
	for i, d := range s.drives {
		if s.host(i) != nil && len(s.host(i).Kept(d.ID)) == 0 && !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }) {
			return d.ID
		}
	}
	s.t.Fatal("no drive is left")
	return id.Drive{}
}

func newRecovery(survivors ...id.Drive) history.Recovery {
	return history.Recovery{ID: time.Now().String(), Time: time.Now(), Survivors: survivors}
}

// forceRequest returns a request to recover group 1 from the running replica on a drive.
func forceRequest(from id.Drive, survivors ...id.Drive) replica.RestoreRequest {
	return replica.RestoreRequest{Source: replica.Source{Kind: replica.RunningVoter, Group: 1, Drive: from}, Recovery: newRecovery(survivors...)}
}

// grow adds voters to group 1 until it has n of them.
func (s *sim) grow(n int) {
	s.t.Helper()
	for len(s.hostsWithRole(replica.Voter)) < n {
		s.setRole(s.findFreeDrive(1), replica.Voter)
	}
}

// The power fails at a different moment in each run. The survivor does not know that its last entry
// was committed.
func TestForceQuorumSurvivesPowerLoss(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			s := newCustomSim(t, seed, 3, 1, 3, 1, func(s *sim) {
				s.drives[0].KV.FlushTime, s.drives[0].KV.CommitTime = 2*time.Millisecond, time.Millisecond
			})
			s.crash(2)
			s.putKeys(1, 30)
			s.restartOnly(0)
			request := forceRequest(s.drives[0].ID)
			go s.host(0).Restore(t.Context(), request)
			time.Sleep(time.Duration(seed) * time.Millisecond)
			s.restartOnly(0)
			if err := s.host(0).Restore(t.Context(), request); err != nil {
				t.Fatal(err)
			}
			s.restartOnly(0)
			s.checkKeys(30)
			if g := s.host(0).Status(t.Context()).Groups[1]; len(g.Recoveries) != 1 || len(g.Members) != 1 {
				t.Errorf("seed %d: want one recovery and one member, got %+v", seed, g)
			}
		})
	}
}
