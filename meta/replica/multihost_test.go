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
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// These tests cover groups whose members are in several processes.

// leaderHost returns the index of the host that leads a group in the highest term, or -1 if there
// is none.
func (s *sim) leaderHost(group uint32) int {
	lead, term := -1, uint64(0)
	for i := range s.hosts {
		if h := s.host(i); h != nil && h.IsLeader(group) {
			// a stale leader may not have stepped down yet
			if t := h.Status(s.t.Context()).Groups[group].Term; t > term {
				lead, term = i, t
			}
		}
	}
	return lead
}

// waitForLeader waits until the group has a leader and returns the index of its host.
func (s *sim) waitForLeader(group uint32) int {
	for range 30000 {
		if i := s.leaderHost(group); i >= 0 {
			return i
		}
		time.Sleep(time.Millisecond)
	}
	s.t.Fatalf("group %d has no leader", group)
	return -1
}

// waitUntil polls cond in simulated time, and fails the test if it is still false after limit.
func (s *sim) waitUntil(description string, limit time.Duration, cond func() bool) {
	s.t.Helper()
	for end := time.Now().Add(limit); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("timed out after %v waiting until %s", limit, description)
		}
	}
}

func (s *sim) client() *client.Client {
	c, err := client.New(client.Config{Host: simRouter{s}, Timeout: 20 * time.Second})
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func (s *sim) putKeys(group uint32, n int) {
	s.t.Helper()
	c := s.client()
	for i := range n {
		if _, err := c.Apply(s.t.Context(), group, putCommand(fmt.Sprint(i), "v")); err != nil {
			s.t.Fatalf("group %d: %v", group, err)
		}
	}
}

// missingReplicas returns the unavailable voters that the leaders on all hosts report.
func (s *sim) missingReplicas() (all []replica.MissingReplica) {
	for i := range s.hosts {
		if h := s.host(i); h != nil {
			all = append(all, h.MissingReplicas(s.t.Context())...)
		}
	}
	return all
}

// moveOnLeader calls MoveReplica on the current leader and retries after a leader change, as real
// callers do.
func (s *sim) moveOnLeader(group uint32, from, to id.Drive) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for {
		err := s.host(s.waitForLeader(group)).MoveReplica(ctx, group, from, to)
		if err == nil {
			return
		}
		if !kind.Is(err, kind.NotLeader) {
			s.t.Fatalf("move group %d: %v", group, err)
		}
	}
}

func TestHostsAgreeOnLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMultiDriveSim(t, 1, 3, 2, 5, 4)
		for i := range s.hosts {
			mustBeReady(t, s.host(i))
		}
		hinted := map[id.Drive]bool{}
		for g := range uint32(5) {
			at := s.waitForLeader(g)
			s.putKeys(g, 30)
			for i := range s.hosts {
				h := s.host(i)
				drive, ok := h.LeaderHint(g)
				if !ok || s.hostIndex(drive) != at || h.IsLeader(g) != (i == at) {
					t.Errorf("group %d: leader is on host %d, but host %d reports drive %s, %v", g, at, i, drive, ok)
				}
				hinted[drive] = true
				if _, err := h.Propose(t.Context(), g, mustMarshal(putCommand("k", "v"))); (err == nil) != (i == at) || err != nil && !kind.Is(err, kind.NotLeader) {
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
			if m := s.missingReplicas(); len(m) > 0 {
				t.Fatalf("missing: %+v", m)
			}
			time.Sleep(7 * time.Millisecond)
		}
		s.close()
	})
}

func TestKilledHostIsDetectedAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMultiDriveSim(t, 2, 3, 2, 5, 4)
		for g := range uint32(5) {
			s.putKeys(g, 5)
		}
		s.crash(1)
		for g := range uint32(5) {
			s.putKeys(g, 50) // more entries than the log retains
		}
		gone := []id.Drive{s.drives[2].ID, s.drives[3].ID}
		s.waitUntil("the killed host's drives are reported as missing", 5*time.Second, func() bool {
			seen := map[id.Drive]bool{}
			for _, m := range s.missingReplicas() {
				if !slices.Contains(gone, m.Drive) || !strings.Contains(m.UnavailableReason(), "not responding") {
					t.Fatalf("missing: %+v", m)
				}
				seen[m.Drive] = true
			}
			return len(seen) == 2
		})
		s.start(1)
		s.waitUntil("no replica is missing", 10*time.Second, func() bool { return len(s.missingReplicas()) == 0 })
		for g := range uint32(5) {
			s.waitEqual(g)
		}
		s.close()
	})
}

func TestReplicasMoveBetweenHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 3, 4, 3, 1)
		s.putKeys(1, 60) // more entries than the log retains, so a move needs a snapshot
		for round := range 6 {
			members := s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1].Members
			from := members[round%3].Drive // includes the leader's drive
			var to id.Drive
			for _, d := range s.drives {
				if !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }) {
					to = d.ID
				}
			}
			s.moveOnLeader(1, from, to)
			s.putKeys(1, 3)
			s.waitEqual(1)
			for i := range s.hosts {
				waitHealthy(t, s.host(i))
			}
		}
		s.close()
	})
}

// The leader must learn of the loss from the replica's report, without waiting for a timeout.
func TestRemoteLostReplicaIsReportedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 4, 3, 3, 1)
		s.leaders.seen.Clear()
		s.putKeys(1, 10)
		victim := (s.waitForLeader(1) + 1) % 3
		s.crash(victim)
		s.drives[victim].Disk.Corrupt = true
		s.cfg.Logger = testLogger(t) // bypass leaderWatch, which fails the test on a lost replica
		s.start(victim)
		s.waitUntil("the lost replica is reported", 2*time.Second, func() bool {
			return slices.ContainsFunc(s.missingReplicas(), func(m replica.MissingReplica) bool {
				return m.Group == 1 && m.Drive == s.drives[victim].ID && strings.Contains(m.UnavailableReason(), "lost")
			})
		})
		for g := range uint32(2) {
			s.moveOnLeader(g, s.drives[victim].ID, s.drives[victim].ID)
			s.waitEqual(g)
		}
		s.waitUntil("no replica is missing", 10*time.Second, func() bool { return len(s.missingReplicas()) == 0 })
		s.close()
	})
}

func TestFullRemoteDrivesMakeGroupFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 5, 3, 3, 1)
		s.close()
		var full atomic.Pointer[[]id.Drive]
		full.Store(&[]id.Drive{})
		s.cfg.IsFull = func(d id.Drive) bool { return slices.Contains(*full.Load(), d) }
		for i := range s.hosts {
			s.start(i)
		}
		for n, want := range []bool{false, false, true, false} {
			lead := s.waitForLeader(1)
			others := []id.Drive{s.drives[(lead+1)%3].ID, s.drives[(lead+2)%3].ID}[:n%3]
			full.Store(&others)
			time.Sleep(3 * time.Second)
			if now := s.waitForLeader(1); now != lead {
				t.Fatalf("the leader moved from host %d to %d for no reason", lead, now)
			}
			if got := s.host(lead).IsFull(1); got != want {
				t.Errorf("with %d full remote drives, IsFull = %v", len(others), got)
			}
		}
		s.close()
	})
}

func TestSuspectedLeaderIsReplacedOnlyIfUnresponsive(t *testing.T) {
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
			s.waitForLeader(g)
			s.putKeys(g, 3)
		}
		suspect := func(at int) {
			for i := range s.hosts {
				if h := s.host(i); h != nil {
					h.SuspectDrives([]id.Drive{s.drives[at].ID})
				}
			}
		}
		lead := s.waitForLeader(1)
		before := s.host(lead).Status(t.Context()).Groups[1].Term
		for range 20 { // false reports
			suspect(lead)
			time.Sleep(330 * time.Millisecond)
		}
		if after := s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1].Term; after != before {
			t.Errorf("a false report about a healthy leader raised the term from %d to %d", before, after)
		}
		s.crash(lead)
		suspect(lead)
		s.waitUntil("another host leads", 2500*time.Millisecond, func() bool { return s.leaderHost(1) >= 0 })
		s.putKeys(1, 1)
		s.close()
	})
}

// The result must not depend on which host requests the check or which host leads.
func TestRemovalsAreApprovedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 7, 4, 3, 3)
		for g := range uint32(4) {
			s.putKeys(g, 3)
			lead := s.waitForLeader(g)
			time.Sleep(6 * time.Second) // wait until all followers have responded and the leader is no longer new
			var members []id.Drive
			for _, m := range s.host(lead).Status(t.Context()).Groups[g].Members {
				members = append(members, m.Drive)
			}
			for _, d := range s.drives {
				err := s.checkRemovable(g, d.ID)
				switch first := d.ID == lowestDrive(members); {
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
		if err := s.checkRemovable(1, last); err != nil {
			t.Errorf("removal denied after the earlier approval expired: %v", err)
		}
		s.close()
	})
}

// checkRemovable calls CheckRemovable on the drive's own host, and retries until that host knows
// the leader.
func (s *sim) checkRemovable(group uint32, drive id.Drive) error {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		err := s.host(s.hostIndex(drive)).CheckRemovable(s.t.Context(), group, drive)
		if !kind.Is(err, kind.NotLeader) || time.Now().After(end) {
			return err
		}
	}
}

// lowestDrive returns the drive with the lowest ID, which the test checks first.
func lowestDrive(drives []id.Drive) id.Drive {
	return slices.MinFunc(drives, func(a, b id.Drive) int { return int(a[15]) - int(b[15]) })
}

// The group must leave the joint configuration even if it receives no further proposals.
func TestGroupLeavesJointConfigAfterLeaderCrash(t *testing.T) {
	killed := 0
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 20+seed, 5, 3, 1)
			s.putKeys(1, 5)
			time.Sleep(3 * time.Second)
			lead := s.waitForLeader(1)
			members := s.host(lead).Status(t.Context()).Groups[1].Members
			var from, to id.Drive
			for _, d := range s.drives {
				if !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }) {
					to = d.ID
				}
			}
			for _, m := range members {
				if s.hostIndex(m.Drive) != lead {
					from = m.Drive
				}
			}
			s.mu.Lock()
			s.delay = 20 * time.Millisecond
			s.mu.Unlock()
			ctx, cancel := context.WithCancel(t.Context())
			go func() { _ = s.host(lead).MoveReplica(ctx, 1, from, to) }()
			s.waitUntil("the group is in a joint configuration", 20*time.Second, func() bool {
				return s.host(lead).Status(t.Context()).Groups[1].Joint
			})
			cancel()
			s.crash(lead)
			killed++
			s.waitUntil("the group has left the joint configuration", 15*time.Second, func() bool {
				i := s.leaderHost(1)
				return i >= 0 && !s.host(i).Status(t.Context()).Groups[1].Joint
			})
			s.healAndVerify()
			s.close()
		})
	}
	t.Logf("%d leaders killed between entering and leaving", killed)
}

// The leader fails permanently while only it and the removed member know that the group has left
// the joint configuration.
func TestRemovedMemberVotesUntilChangeIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 40, 4, 3, 1)
		s.close()
		s.cfg.ElectionTicks = 50 // keeps the isolated leader in office for longer
		for i := range s.hosts {
			s.start(i)
		}
		s.putKeys(1, 5)
		time.Sleep(40 * time.Second)
		lead := s.waitForLeader(1)
		h := s.host(lead)
		members := h.Status(t.Context()).Groups[1].Members
		var from, to id.Drive
		for _, d := range s.drives {
			if !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }) {
				to = d.ID
			} else if s.hostIndex(d.ID) != lead {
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
			s.cut[[2]int{lead, i}] = i != s.hostIndex(from)
		}
		s.mu.Unlock()
		time.Sleep(3 * time.Second) // give the leader time to notify the removed member too early
		cancel()
		s.crash(lead)
		s.waitUntil("the remaining members have a leader", 40*time.Second, func() bool {
			i := s.leaderHost(1)
			return i >= 0 && !s.host(i).Status(t.Context()).Groups[1].Joint
		})
		s.putKeys(1, 1)
		s.healAndVerify()
		s.close()
	})
}

// Raft drops its own proposal to leave a joint configuration during a leadership transfer, and does
// not repeat it in an idle group.
func TestGroupLeavesJointConfigAfterFailedTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 30, 4, 3, 1)
		s.putKeys(1, 5)
		time.Sleep(15 * time.Second) // wait until the leaders are balanced
		lead := s.waitForLeader(1)
		h := s.host(lead)
		var others []id.Drive
		var in id.Drive
		members := h.Status(t.Context()).Groups[1].Members
		for _, d := range s.drives {
			switch {
			case !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }):
				in = d.ID
			case s.hostIndex(d.ID) != lead:
				others = append(others, d.ID)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = h.MoveReplica(ctx, 1, others[0], in) }()
		s.waitUntil("there is a learner", 10*time.Second, func() bool {
			for _, m := range h.Status(t.Context()).Groups[1].Members {
				if !m.Voter && m.Match > 0 {
					return true
				}
			}
			return false
		})
		cancel()
		s.mu.Lock()
		s.cut[[2]int{lead, s.hostIndex(others[1])}] = true // the target does not receive the transfer request
		s.delay = 10 * time.Millisecond
		s.mu.Unlock()
		if !h.SwapThenTransfer(1, in, others[0], others[1]) {
			t.Fatal("the leader has changed")
		}
		s.waitUntil("the group is in a joint configuration", 5*time.Second, func() bool { return h.Status(t.Context()).Groups[1].Joint })
		if len(h.UnstableGroups(t.Context())) == 0 {
			t.Error("the joint configuration is not reported")
		}
		s.mu.Lock()
		s.cut[[2]int{s.hostIndex(others[1]), lead}] = true // block the target's messages too
		s.mu.Unlock()
		s.waitUntil("the group has left the joint configuration", 10*time.Second, func() bool {
			st := h.Status(t.Context()).Groups[1]
			return !st.Leader.IsZero() && !st.Joint
		})
		s.healAndVerify()
		s.close()
	})
}

func TestUnusedLearnerIsReportedAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 31, 4, 3, 1)
		s.putKeys(1, 5)
		h := s.host(s.waitForLeader(1))
		members := h.Status(t.Context()).Groups[1].Members
		var in, out id.Drive
		for _, d := range s.drives {
			if !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }) {
				in = d.ID
			} else {
				out = d.ID
			}
		}
		s.crash(s.hostIndex(in))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := h.MoveReplica(ctx, 1, out, in); err == nil {
			t.Error("a move to an offline drive succeeded")
		}
		if len(h.UnstableGroups(t.Context())) == 0 {
			t.Error("the leftover learner is not reported")
		}
		s.waitUntil("the learner is removed", 4*time.Minute, func() bool {
			return len(s.host(s.waitForLeader(1)).UnstableGroups(t.Context())) == 0
		})
		s.healAndVerify()
		s.close()
	})
}
