package replica_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/client"
	"holdfast/meta/replica"
)

// These tests cover groups whose members are in several processes.

// leaderHost returns the index of the host that leads a group in the highest term, or -1 if there
// is none.
func (s *sim) leads(group uint32) int {
	lead, term := -1, uint64(0)
	for i := range s.hosts {
		if h := s.host(i); h != nil && h.Leads(group) {
			// a stale leader may not have stepped down yet
			if t := h.Status(s.t.Context()).Groups[group].Term; t > term {
				lead, term = i, t
			}
		}
	}
	return lead
}

// waitForLeader waits until the group has a leader and returns the index of its host.
func (s *sim) waitLeads(group uint32) int {
	for range 30000 {
		if i := s.leads(group); i >= 0 {
			return i
		}
		time.Sleep(time.Millisecond)
	}
	s.t.Fatalf("group %d has no leader", group)
	return -1
}

// waitUntil polls cond in simulated time, and fails the test if it is still false after limit.
func (s *sim) wait(what string, limit time.Duration, ok func() bool) {
	s.t.Helper()
	for end := time.Now().Add(limit); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("timed out after %v waiting until %s", limit, what)
		}
	}
}

func (s *sim) client() *client.Client {
	c, err := client.New(client.Config{Host: everywhere{s}, Timeout: 20 * time.Second})
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func (s *sim) put(group uint32, n int) {
	s.t.Helper()
	c := s.client()
	for i := range n {
		if _, err := c.Apply(s.t.Context(), group, put(fmt.Sprint(i), "v")); err != nil {
			s.t.Fatalf("group %d: %v", group, err)
		}
	}
}

// missingReplicas returns the unavailable voters that the leaders on all hosts report.
func (s *sim) missing() (all []replica.MissingReplica) {
	for i := range s.hosts {
		if h := s.host(i); h != nil {
			all = append(all, h.Missing(s.t.Context())...)
		}
	}
	return all
}

// moveOnLeader calls MoveReplica on the current leader and retries after a leader change, as real
// callers do.
func (s *sim) moveAnywhere(group uint32, from, to id.Drive) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for {
		err := s.host(s.waitLeads(group)).MoveReplica(ctx, group, from, to)
		if err == nil {
			return
		}
		if !kind.Is(err, kind.NotLeader) {
			s.t.Fatalf("move group %d: %v", group, err)
		}
	}
}

func TestHostsOfAClusterAgreeOnTheirGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimOf(t, 1, 3, 2, 5, 4)
		for i := range s.hosts {
			mustBeReady(t, s.host(i))
		}
		hinted := map[id.Drive]bool{}
		for g := range uint32(5) {
			at := s.waitLeads(g)
			s.put(g, 30)
			for i := range s.hosts {
				h := s.host(i)
				drive, ok := h.LeaderHint(g)
				if !ok || s.at(drive) != at || h.Leads(g) != (i == at) {
					t.Errorf("group %d: leader is on host %d, but host %d reports drive %s, %v", g, at, i, drive, ok)
				}
				hinted[drive] = true
				if _, err := h.Propose(t.Context(), g, encode(put("k", "v"))); (err == nil) != (i == at) || err != nil && !kind.Is(err, kind.NotLeader) {
					t.Errorf("group %d: host %d returned %v; leader is on host %d", g, i, err, at)
				}
			}
			s.waitEqual(g)
		}
		if len(hinted) < 3 {
			t.Errorf("all groups are led from %d drives", len(hinted))
		}
		// A healthy remote member must never be reported as missing, even on a slow network.
		s.mu.Lock()
		s.delay = 80 * time.Millisecond
		s.mu.Unlock()
		for range 1000 {
			if m := s.missing(); len(m) > 0 {
				t.Fatalf("missing: %+v", m)
			}
			time.Sleep(7 * time.Millisecond)
		}
		s.close()
	})
}

func TestKilledHostIsMissedAndCatchesUpWhenItIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimOf(t, 2, 3, 2, 5, 4)
		for g := range uint32(5) {
			s.put(g, 5)
		}
		s.crash(1)
		for g := range uint32(5) {
			s.put(g, 50) // more entries than the log retains
		}
		gone := []id.Drive{s.drives[2].ID, s.drives[3].ID}
		s.wait("the killed host's drives are reported as missing", 5*time.Second, func() bool {
			seen := map[id.Drive]bool{}
			for _, m := range s.missing() {
				if !slices.Contains(gone, m.Drive) || !strings.Contains(m.Missing(), "not responding") {
					t.Fatalf("missing: %+v", m)
				}
				seen[m.Drive] = true
			}
			return len(seen) == 2
		})
		s.start(1)
		s.wait("no replica is missing", 10*time.Second, func() bool { return len(s.missing()) == 0 })
		for g := range uint32(5) {
			s.waitEqual(g)
		}
		s.close()
	})
}

func TestReplicasMoveBetweenHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 3, 4, 3, 1)
		s.put(1, 60) // more entries than the log retains, so a move needs a snapshot
		for round := range 6 {
			members := s.host(s.waitLeads(1)).Status(t.Context()).Groups[1].Members
			from := members[round%3].Drive // includes the leader's drive
			var to id.Drive
			for _, d := range s.drives {
				if !slices.ContainsFunc(members, func(m replica.MemberStatus) bool { return m.Drive == d.ID }) {
					to = d.ID
				}
			}
			s.moveAnywhere(1, from, to)
			s.put(1, 3)
			s.waitEqual(1)
			for i := range s.hosts {
				waitHealthy(t, s.host(i))
			}
		}
		s.close()
	})
}

// The leader must learn of the loss from the replica's report, without waiting for a timeout.
func TestReplicaLostInAnotherProcessIsMissedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 4, 3, 3, 1)
		s.leaders.seen.Clear()
		s.put(1, 10)
		victim := (s.waitLeads(1) + 1) % 3
		s.crash(victim)
		s.drives[victim].Disk.Damaged = true
		s.cfg.Logger = testLogger(t) // bypass leaderWatch, which fails the test on a lost replica
		s.start(victim)
		s.wait("the lost replica is reported", 2*time.Second, func() bool {
			return slices.ContainsFunc(s.missing(), func(m replica.MissingReplica) bool {
				return m.Group == 1 && m.Drive == s.drives[victim].ID && strings.Contains(m.Missing(), "lost")
			})
		})
		for g := range uint32(2) {
			s.moveAnywhere(g, s.drives[victim].ID, s.drives[victim].ID)
			s.waitEqual(g)
		}
		s.wait("no replica is missing", 10*time.Second, func() bool { return len(s.missing()) == 0 })
		s.close()
	})
}

func TestRoomOnDrivesOfOtherProcessesCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 5, 3, 3, 1)
		s.close()
		var full atomic.Pointer[[]id.Drive]
		full.Store(&[]id.Drive{})
		s.cfg.Full = func(d id.Drive) bool { return slices.Contains(*full.Load(), d) }
		for i := range s.hosts {
			s.start(i)
		}
		for n, want := range []bool{false, false, true, false} {
			lead := s.waitLeads(1)
			others := []id.Drive{s.drives[(lead+1)%3].ID, s.drives[(lead+2)%3].ID}[:n%3]
			full.Store(&others)
			time.Sleep(3 * time.Second)
			if now := s.waitLeads(1); now != lead {
				t.Fatalf("the leader moved from host %d to %d for no reason", lead, now)
			}
			if got := s.host(lead).Full(1); got != want {
				t.Errorf("with %d full remote drives, IsFull = %v", len(others), got)
			}
		}
		s.close()
	})
}

func TestSuspectedLeaderIsReplacedEarlyOnlyIfItIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 6, 5, 5, 3)
		for i := range s.hosts {
			s.crash(i)
		}
		s.cfg.ElectionTicks = 200 // an election timeout takes at least 20 s
		for i := range s.hosts {
			s.start(i)
		}
		for g := range uint32(4) {
			s.waitLeads(g)
			s.put(g, 3)
		}
		suspect := func(at int) {
			for i := range s.hosts {
				if h := s.host(i); h != nil {
					h.Suspect([]id.Drive{s.drives[at].ID})
				}
			}
		}
		lead := s.waitLeads(1)
		before := s.host(lead).Status(t.Context()).Groups[1].Term
		for range 20 { // false reports
			suspect(lead)
			time.Sleep(330 * time.Millisecond)
		}
		if after := s.host(s.waitLeads(1)).Status(t.Context()).Groups[1].Term; after != before {
			t.Errorf("a false report about a healthy leader raised the term from %d to %d", before, after)
		}
		s.crash(lead)
		suspect(lead)
		s.wait("another host leads", 2500*time.Millisecond, func() bool { return s.leads(1) >= 0 })
		s.put(1, 1)
		s.close()
	})
}

// The result must not depend on which host requests the check or which host leads.
func TestDrivesAreSparedOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 7, 4, 3, 3)
		for g := range uint32(4) {
			s.put(g, 3)
			lead := s.waitLeads(g)
			time.Sleep(6 * time.Second) // wait until all followers have responded and the leader is no longer new
			var members []id.Drive
			for _, m := range s.host(lead).Status(t.Context()).Groups[g].Members {
				members = append(members, m.Drive)
			}
			for _, d := range s.drives {
				err := s.spare(g, d.ID)
				switch first := d.ID == firstOf(members); {
				case !slices.Contains(members, d.ID) && err != nil:
					t.Errorf("group %d: removal of a non-member was denied: %v", g, err)
				case first && err != nil:
					t.Errorf("group %d: removal denied in a healthy group: %v", g, err)
				case !first && slices.Contains(members, d.ID) && !kind.Is(err, kind.Conflict):
					t.Errorf("group %d approved the removal of two of three drives: %v", g, err)
				}
			}
		}
		time.Sleep(6 * time.Second)
		last := s.drives[3].ID
		if err := s.spare(1, last); err != nil {
			t.Errorf("removal denied after the earlier approval expired: %v", err)
		}
		s.close()
	})
}

// checkRemovable calls CheckRemovable on the drive's own host, and retries until that host knows
// the leader.
func (s *sim) spare(group uint32, drive id.Drive) error {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		err := s.host(s.at(drive)).Spare(s.t.Context(), group, drive)
		if !kind.Is(err, kind.NotLeader) || time.Now().After(end) {
			return err
		}
	}
}

// lowestDrive returns the drive with the lowest ID, which the test checks first.
func firstOf(drives []id.Drive) id.Drive {
	return slices.MinFunc(drives, func(a, b id.Drive) int { return int(a[15]) - int(b[15]) })
}

// The group must leave the joint configuration even if it receives no further proposals.
func TestGroupLeavesAJointConfigurationWhoseLeaderWasKilled(t *testing.T) {
	killed := 0
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 20+seed, 5, 3, 1)
			s.put(1, 5)
			time.Sleep(3 * time.Second)
			lead := s.waitLeads(1)
			members := s.host(lead).Status(t.Context()).Groups[1].Members
			var from, to id.Drive
			for _, d := range s.drives {
				if !slices.ContainsFunc(members, func(m replica.MemberStatus) bool { return m.Drive == d.ID }) {
					to = d.ID
				}
			}
			for _, m := range members {
				if s.at(m.Drive) != lead {
					from = m.Drive
				}
			}
			s.mu.Lock()
			s.delay = 20 * time.Millisecond
			s.mu.Unlock()
			ctx, cancel := context.WithCancel(t.Context())
			go func() { _ = s.host(lead).MoveReplica(ctx, 1, from, to) }()
			s.wait("the group is in a joint configuration", 20*time.Second, func() bool {
				return s.host(lead).Status(t.Context()).Groups[1].Joint
			})
			cancel()
			s.crash(lead)
			killed++
			s.wait("the group has left the joint configuration", 15*time.Second, func() bool {
				i := s.leads(1)
				return i >= 0 && !s.host(i).Status(t.Context()).Groups[1].Joint
			})
			s.settle()
			s.close()
		})
	}
	t.Logf("%d leaders killed between entering and leaving", killed)
}

// The leader fails permanently while only it and the removed member know that the group has left
// the joint configuration.
func TestMemberThatLeftVotesUntilTheOthersKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 40, 4, 3, 1)
		s.close()
		s.cfg.ElectionTicks = 50 // keeps the isolated leader in office for longer
		for i := range s.hosts {
			s.start(i)
		}
		s.put(1, 5)
		time.Sleep(40 * time.Second)
		lead := s.waitLeads(1)
		h := s.host(lead)
		members := h.Status(t.Context()).Groups[1].Members
		var from, to id.Drive
		for _, d := range s.drives {
			if !slices.ContainsFunc(members, func(m replica.MemberStatus) bool { return m.Drive == d.ID }) {
				to = d.ID
			} else if s.at(d.ID) != lead {
				from = d.ID
			}
		}
		s.mu.Lock()
		s.delay = 10 * time.Millisecond
		s.mu.Unlock()
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = h.MoveReplica(ctx, 1, from, to) }()
		joint := false
		for left := false; !left; time.Sleep(time.Millisecond) {
			st := h.Status(t.Context()).Groups[1]
			joint = joint || st.Joint
			left = joint && !st.Joint
		}
		s.mu.Lock()
		for i := range s.hosts {
			s.cut[[2]int{lead, i}] = i != s.at(from)
		}
		s.mu.Unlock()
		time.Sleep(3 * time.Second) // give the leader time to notify the removed member too early
		cancel()
		s.crash(lead)
		s.wait("the remaining members have a leader", 40*time.Second, func() bool {
			i := s.leads(1)
			return i >= 0 && !s.host(i).Status(t.Context()).Groups[1].Joint
		})
		s.put(1, 1)
		s.settle()
		s.close()
	})
}

// Raft drops its own proposal to leave a joint configuration during a leadership transfer, and does
// not repeat it in an idle group.
func TestLeavingAJointConfigurationSurvivesAHandOverThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 30, 4, 3, 1)
		s.put(1, 5)
		time.Sleep(15 * time.Second) // wait until the leaders are balanced
		lead := s.waitLeads(1)
		h := s.host(lead)
		var others []id.Drive
		var in id.Drive
		members := h.Status(t.Context()).Groups[1].Members
		for _, d := range s.drives {
			switch {
			case !slices.ContainsFunc(members, func(m replica.MemberStatus) bool { return m.Drive == d.ID }):
				in = d.ID
			case s.at(d.ID) != lead:
				others = append(others, d.ID)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = h.MoveReplica(ctx, 1, others[0], in) }()
		s.wait("there is a learner", 10*time.Second, func() bool {
			for _, m := range h.Status(t.Context()).Groups[1].Members {
				if !m.Voter && m.Match > 0 {
					return true
				}
			}
			return false
		})
		cancel()
		s.mu.Lock()
		s.cut[[2]int{lead, s.at(others[1])}] = true // the target does not receive the transfer request
		s.delay = 10 * time.Millisecond
		s.mu.Unlock()
		if !h.SwapThenTransfer(1, in, others[0], others[1]) {
			t.Fatal("the leader has changed")
		}
		s.wait("the group is in a joint configuration", 5*time.Second, func() bool { return h.Status(t.Context()).Groups[1].Joint })
		if len(h.Troubles(t.Context())) == 0 {
			t.Error("the joint configuration is not reported")
		}
		s.mu.Lock()
		s.cut[[2]int{s.at(others[1]), lead}] = true // block the target's messages too
		s.mu.Unlock()
		s.wait("the group has left the joint configuration", 10*time.Second, func() bool {
			st := h.Status(t.Context()).Groups[1]
			return !st.Leader.IsZero() && !st.Joint
		})
		s.settle()
		s.close()
	})
}

func TestLearnerThatNobodyNeedsIsSeenAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 31, 4, 3, 1)
		s.put(1, 5)
		h := s.host(s.waitLeads(1))
		members := h.Status(t.Context()).Groups[1].Members
		var in, out id.Drive
		for _, d := range s.drives {
			if !slices.ContainsFunc(members, func(m replica.MemberStatus) bool { return m.Drive == d.ID }) {
				in = d.ID
			} else {
				out = d.ID
			}
		}
		s.crash(s.at(in))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := h.MoveReplica(ctx, 1, out, in); err == nil {
			t.Error("a move to an offline drive succeeded")
		}
		if len(h.Troubles(t.Context())) == 0 {
			t.Error("the leftover learner is not reported")
		}
		s.wait("the learner is removed", 4*time.Minute, func() bool {
			return len(s.host(s.waitLeads(1)).Troubles(t.Context())) == 0
		})
		s.settle()
		s.close()
	})
}
