package wire_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/replica"
)

// eventually retries f until it succeeds, and logs how long that took. In simulated time it also
// applies tight limits to each attempt and to the total.
func eventually(t testing.TB, name string, f func() error) {
	t.Helper()
	attemptLimit, bound := 2*time.Minute, 2*time.Minute
	if time.Now().Year() == 2000 { // the clock of a synctest bubble starts in 2000
		attemptLimit, bound = 12*time.Second, 15*time.Second
	}
	start := time.Now()
	for {
		one := time.Now()
		err := f()
		if took := time.Since(one); took > attemptLimit {
			t.Errorf("%s: one request took %v", name, took)
		}
		if err == nil {
			break
		}
		if time.Since(start) > bound {
			t.Fatalf("%s: %v after %v", name, err, time.Since(start))
		}
		time.Sleep(time.Millisecond) // the fake clock advances only while all goroutines are blocked
	}
	t.Logf("%s: after %v", name, time.Since(start).Round(time.Millisecond))
}

func TestGroupsRecoverFromKilledLeader(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 2})
	front := c.nodes[3]
	front.mustPut(1, "a", "before")
	old := c.waitForLeader(1)
	c.nodes[old].stop()
	eventually(t, "put", func() error { return front.put(1, "a", "after") })
	front.expectValue(1, "a", "after")
	for g := range uint32(3) {
		eventually(t, fmt.Sprint("group ", g), func() error { return front.put(g, "b", "after") })
	}
	c.nodes[old].start()
	eventually(t, "restarted node", func() error {
		if got, err := c.nodes[old].get(1, "a"); err != nil || got != "after" {
			return fmt.Errorf("%q, %w", got, err)
		}
		return nil
	})
	c.waitApplied(c.nodes[old], 1)
}

// waitApplied waits until a node's replica has caught up with the leader, and checks that their
// states match.
func (c *cluster) waitApplied(n *node, group uint32) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		lead := c.nodes[c.waitForLeader(group)]
		at, sum, err := lead.host.Hash(c.t.Context(), group, lead.drive.ID)
		if err != nil {
			continue
		}
		if i, s, err := n.host.Hash(c.t.Context(), group, n.drive.ID); err == nil && i == at {
			if s != sum {
				c.t.Errorf("group %d: replicas differ at %d", group, i)
			}
			return
		}
	}
	c.t.Fatalf("node %d does not catch up in group %d", n.i, group)
}

// isolate cuts or restores all outgoing or incoming links of a node.
func (c *cluster) isolate(i int, out, in, on bool) {
	for other := range c.nodes {
		if other == i {
			continue
		}
		if out {
			c.setLinkCut(i, other, on)
		}
		if in {
			c.setLinkCut(other, i, on)
		}
	}
}

func TestGroupsRecoverFromPartitionedLeader(t *testing.T) {
	t.Parallel()
	for name, way := range map[string]struct{ out, in bool }{
		"outgoing cut": {out: true}, "incoming cut": {in: true}, "both cut": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			runSimulated(t, func(t testing.TB) {
				c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1})
				front := c.nodes[3]
				front.mustPut(1, "a", "before")
				old := c.waitForLeader(1)
				c.isolate(old, way.out, way.in, true)
				eventually(t, "get", func() error { _, err := front.get(1, "a"); return err })
				eventually(t, "put", func() error { return front.put(1, "a", "after") })
				front.expectValue(1, "a", "after")
				c.isolate(old, way.out, way.in, false)
				c.waitApplied(c.nodes[old], 1)
				eventually(t, "reconnected node", func() error {
					if got, err := c.nodes[old].get(1, "a"); err != nil || got != "after" {
						return fmt.Errorf("%q, %w", got, err)
					}
					return nil
				})
			})
		})
	}
}

// TestNoCommandTakesEffectTwice partitions and kills leaders under a write load, then checks that
// no command was applied twice.
func TestNoCommandTakesEffectTwice(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	c := newCluster(t, clusterOptions{storage: 3, fronts: 2, factor: 3, groups: 1})
	var stop atomic.Bool
	var sure, unsure atomic.Int64
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			n := c.nodes[3+w%2]
			for i := 0; !stop.Load(); i++ {
				switch err := n.put(1, fmt.Sprint("w", w), fmt.Sprint(i)); {
				case err == nil:
					sure.Add(1)
				case kind.Is(err, kind.Unavailable), kind.Is(err, kind.Timeout):
					unsure.Add(1)
				default:
					t.Errorf("put: %v", err)
				}
			}
		})
	}
	for round := range 4 {
		old := c.waitForLeader(1)
		if round == 3 {
			c.nodes[old].stop()
		} else {
			c.isolate(old, round != 1, round != 0, true)
		}
		next := c.waitForLeader(1, old)
		before := sure.Load()
		eventually(t, "writes resume", func() error {
			if sure.Load() < before+20 {
				return fmt.Errorf("node %d accepted no writes", next)
			}
			return nil
		})
		if round == 3 {
			c.nodes[old].start()
		} else {
			c.isolate(old, true, true, false)
		}
		c.waitActive(old)
	}
	stop.Store(true)
	wg.Wait()
	front := c.nodes[4]
	front.expectValue(1, "#twice", "0")
	a, err := front.get(1, "#count")
	if err != nil {
		t.Fatal(err)
	}
	var count int64
	_, _ = fmt.Sscan(a, &count)
	if count < sure.Load() || count > sure.Load()+unsure.Load() {
		t.Errorf("%d took effect; %d were acknowledged, %d unknown", count, sure.Load(), unsure.Load())
	}
	t.Logf("%d acknowledged, %d unknown, %d took effect", sure.Load(), unsure.Load(), count)
}

func TestCommandIsNotResentAfterLostResponse(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1})
		front := c.nodes[3]
		front.mustPut(1, "a", "before")
		lead := c.waitForLeader(1)
		c.setLinkCut(lead, 3, true) // only the front node stops receiving from the leader
		start := time.Now()
		err := front.put(1, "a", "after")
		// The front node either reports an unknown outcome or times out.
		if took := time.Since(start); !kind.Is(err, kind.Unavailable) && !kind.Is(err, kind.Timeout) || took > 10*time.Second {
			t.Errorf("%v after %v", err, took)
		}
		c.setLinkCut(lead, 3, false)
		eventually(t, "get", func() error { _, err := front.get(1, "a"); return err })
		front.expectValue(1, "a", "after")
		front.expectValue(1, "#twice", "0")
		front.expectValue(1, "#count", "2")
	})
}

// Clients must not see an unknown outcome when the leader fails with commands in flight.
func TestNextLeaderResolvesInFlightCommands(t *testing.T) {
	t.Parallel()
	for name, strike := range map[string]func(c *cluster, old int){
		"killed":       func(c *cluster, old int) { c.nodes[old].stop() },
		"outgoing cut": func(c *cluster, old int) { c.isolate(old, true, false, true) },
		"incoming cut": func(c *cluster, old int) { c.isolate(old, false, true, true) },
		"both cut":     func(c *cluster, old int) { c.isolate(old, true, true, true) },
	} {
		t.Run(name, func(t *testing.T) {
			runSimulated(t, func(t testing.TB) {
				c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1})
				front := c.nodes[3]
				front.mustPut(1, "a", "before")
				old := c.waitForLeader(1)
				var wg sync.WaitGroup
				begin := time.Now()
				for i := range 20 {
					wg.Go(func() {
						if i == 10 {
							strike(c, old)
						}
						if err := front.put(1, fmt.Sprint("k", i), "after"); err != nil {
							t.Errorf("put %d: %v after %v", i, err, time.Since(begin))
						}
					})
				}
				wg.Wait()
				t.Logf("after %v; %d of unknown outcome at first", time.Since(begin).Round(time.Millisecond), front.router.Stats().Unknown)
				front.expectValue(1, "#twice", "0")
				front.expectValue(1, "#count", "21")
				for i := range 20 {
					front.expectValue(1, fmt.Sprint("k", i), "after")
				}
			})
		})
	}
}

// Once a command has been reported as not applied, it must be rejected if it arrives late.
func TestLeaderRejectsCommandReportedAsNotApplied(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1})
		front := c.nodes[3]
		front.mustPut(1, "a", "before")
		term, committed := c.nodes[c.waitForLeader(1)].host.LeaderState(1)
		late := putCommand("a", "late")
		late.RequestId = []byte("0123456789abcdef")
		u := &replica.UnknownOutcomeError{Group: 1, Term: term, After: committed, Request: late.RequestId}
		if res, known, err := front.router.ResolveOutcome(t.Context(), u); err != nil || !known || res != nil {
			t.Fatalf("outcome before the command arrives: %v, %v, %v", res, known, err)
		}
		if _, err := front.router.Propose(t.Context(), 1, encode(late)); !kind.Is(err, kind.NotLeader) {
			t.Errorf("late command: %v", err)
		}
		taken := putCommand("a", "taken")
		taken.RequestId = []byte("fedcba9876543210")
		if _, err := front.router.Propose(t.Context(), 1, encode(taken)); err != nil {
			t.Fatal(err)
		}
		u.Request = taken.RequestId
		if res, known, err := front.router.ResolveOutcome(t.Context(), u); err != nil || !known || res == nil {
			t.Errorf("outcome of an applied command: %v, %v, %v", res, known, err)
		}
		lead := c.nodes[c.waitForLeader(1)].host
		if _, err := lead.ProposeInTerm(t.Context(), 1, term-1, encode(putCommand("a", "of another term"))); !kind.Is(err, kind.NotLeader) {
			t.Errorf("a command for another term: %v", err)
		}
		u.Request, u.After = []byte("0000000000000000"), 0 // older than the history that the leader retains
		if res, known, err := front.router.ResolveOutcome(t.Context(), u); err != nil || known || res != nil {
			t.Errorf("outcome of an old command: %v, %v, %v", res, known, err)
		}
		front.expectValue(1, "a", "taken")
	})
}

// waitActive waits until the leader of group 1 reports node i as active.
func (c *cluster) waitActive(i int) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		lead := c.nodes[c.waitForLeader(1)]
		for _, g := range lead.host.Status(c.t.Context()).Groups[1].Members {
			if g.Drive == c.nodes[i].drive.ID && g.Active {
				return
			}
		}
	}
	c.t.Fatalf("node %d did not become active", i)
}

func TestOfflineHostCatchesUpBySnapshot(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1, edit: func(c *cluster) {
		c.cfg.KeepEntries, c.cfg.LogBytes, c.cfg.CacheBytes, c.cfg.ChunkBytes = 10, 4<<10, 2<<10, 300
		for _, n := range c.nodes[:3] {
			n.drive.Disk.SegmentBytes = 2 << 10
		}
	}})
	front := c.nodes[3]
	away := c.nodes[(c.waitForLeader(1)+1)%3]
	away.stop()
	for i := range 400 {
		front.mustPut(1, fmt.Sprint("key", i%50), fmt.Sprint("value", i))
	}
	lead := c.nodes[c.waitForLeader(1)]
	// the log is truncated in the background
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		r := lead.host.Status(t.Context()).Groups[1].Replicas[0]
		if r.First > 100 {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the log was not truncated: it starts at %d", r.First)
		}
		front.mustPut(1, "more", "x")
	}
	away.start()
	c.waitApplied(away, 1)
	if away.received.Load() == 0 {
		t.Error("no snapshot was received")
	}
}

func TestOutcomeIsResolvedAfterTermEnds(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 1})
		front := c.nodes[3]
		front.mustPut(1, "a", "b")
		// Look up an unused index, first in the current term and then in an earlier one.
		lead := c.nodes[c.waitForLeader(1)]
		term := lead.host.Status(t.Context()).Groups[1].Term
		if _, known, err := front.router.ResolveOutcome(t.Context(), &replica.UnknownOutcomeError{Group: 1, Index: 1 << 40, Term: term}); !kind.Is(err, kind.NotLeader) {
			t.Errorf("the term is not over: %v, %v", known, err)
		}
		eventually(t, "outcome", func() error {
			res, known, err := front.router.ResolveOutcome(t.Context(), &replica.UnknownOutcomeError{Group: 1, Index: 1 << 40, Term: term - 1})
			if err == nil && (!known || res != nil) {
				t.Errorf("%v, %v", res, known)
			}
			return err
		})
		if _, known, err := front.router.ResolveOutcome(t.Context(), &replica.UnknownOutcomeError{Group: 1}); err != nil || known {
			t.Errorf("outcome without an index or term: %v, %v", known, err)
		}
	})
}

func TestReplicaMovesBetweenNodes(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		c := newCluster(t, clusterOptions{storage: 4, fronts: 1, factor: 3, groups: 3})
		front := c.nodes[4]
		for i := range 50 {
			front.mustPut(1, fmt.Sprint("key", i), "value")
		}
		lead := c.nodes[c.waitForLeader(1)]
		members := lead.host.Status(t.Context()).Groups[1].Members
		member := map[int]bool{}
		for _, m := range members {
			member[int(m.Drive[15])-1] = true
		}
		var to, from *node
		for _, n := range c.nodes[:4] {
			if !member[n.i] {
				to = n
			} else if n != lead {
				from = n
			}
		}
		if err := front.router.MoveReplica(t.Context(), 1, from.drive.ID, to.drive.ID); err != nil {
			t.Fatal(err)
		}
		c.waitApplied(to, 1)
		g := front.router.Status(t.Context()).Groups[1]
		if len(g.Members) != 3 || g.Leader.IsZero() || len(g.Replicas) < 3 {
			t.Errorf("status %+v", g)
		}
		if d := front.router.Status(t.Context()).Drives; len(d) != 4 {
			t.Errorf("%d drives", len(d))
		}
		front.expectValue(1, "key49", "value")
	})
}

// Status must notice that a hung node has recovered, even if there is no other traffic.
func TestStatusProbesHungNodes(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		c := newCluster(t, clusterOptions{storage: 3, fronts: 1, factor: 3, groups: 2})
		front := c.nodes[3]
		report := func(drives int) func() error {
			return func() error {
				if s := front.router.Status(t.Context()); len(s.Drives) != drives {
					return fmt.Errorf("status has %d drives, want %d", len(s.Drives), drives)
				}
				return nil
			}
		}
		eventually(t, "status of all nodes", report(3))
		c.isolate(1, false, true, true)
		eventually(t, "status without the partitioned node", report(2))
		c.isolate(1, false, true, false)
		eventually(t, "status after recovery", report(3))
	})
}
