//go:build integration

package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/vfstest"
	"holdfast/object"
	"holdfast/server"
)

// Half of the nodes are permanently lost, so most metadata groups lose their quorum. The operator
// revives the groups, replaces the nodes, and marks the missing data as lost. Every readable object
// must be correct, and every unreadable one must be listed.
func TestRecoveryAfterLosingHalfOfNodes(t *testing.T) {
	for _, nodes := range []int{4, 6} {
		for seed := *firstSeed; seed < *firstSeed+2; seed++ {
			t.Run(fmt.Sprint(nodes, " nodes, seed=", seed), func(t *testing.T) {
				t.Parallel()
				dir, h := vfstest.MemoryDir(t), &history{}
				defer h.startWatchdog(seed)()
				defer h.report(t, seed, time.Now())
				synctest.Test(t, func(t *testing.T) {
					c := newCluster(t, seed, dir, h)
					defer c.shutdown()
					c.nodes = nil
					c.addNodes(nodes, 1)
					c.formCluster()
					stop := c.startLoad()
					time.Sleep(30 * time.Second)
					stop()
					time.Sleep(10 * time.Second) // let the last writes reach all drives
					c.loseHalfAndRecover()
				})
			})
		}
	}
}

// loseHalfAndRecover permanently loses half of the nodes and runs the recovery procedure.
func (c *cluster) loseHalfAndRecover() {
	c.rand.Shuffle(len(c.nodes), func(i, j int) { c.nodes[i], c.nodes[j] = c.nodes[j], c.nodes[i] })
	half := len(c.nodes) / 2
	gone := c.nodes[:half]
	c.nodes = c.nodes[half:]
	for _, n := range gone {
		c.logEvent("%s is permanently lost", n.name)
		n.crash()
	}
	time.Sleep(time.Minute)
	here := c.anyServer()
	l, err := here.Reviver.FindLosses(c.t.Context())
	if err != nil || len(l.Lost) == 0 || len(l.Missing) != half {
		c.t.Fatalf("with half of the drives lost: %+v, %v", l, err)
	}
	if l, err = here.Reviver.Revive(c.t.Context(), l.Code); err != nil || len(l.Lost) > 0 {
		c.t.Fatalf("after revival: %+v, %v", l, err)
	}
	c.logEvent("all groups are revived")
	c.addNodes(half, 1)
	for _, n := range c.nodes[half:] {
		n.start()
	}
	if !c.await(recoveryTimeout, c.allServing) {
		c.t.Fatalf("the new nodes do not serve: %s", c.describeProblems())
	}
	for _, n := range gone {
		if _, err := here.Operator.RemoveNodeWithDataLoss(c.t.Context(), n.name, l.Cluster.String()); err != nil {
			c.t.Errorf("cannot mark %s as lost: %v", n.name, err)
		}
	}
	lost := c.lostKeys(here, "")
	c.logEvent("%d of %d keys are lost", len(lost), len(c.ledger.keys))
	for _, key := range slices.Sorted(maps.Keys(c.ledger.keys)) {
		err := verifyObject(c.t.Context(), c.engine(0), key, c.ledger.keys[key])
		if lost[key] != (err != nil) || err != nil && !isUnavailable(err) {
			c.t.Errorf("%s: listed as lost: %v, and read: %v", key, lost[key], err)
		}
	}
	c.lostKeys(here, l.Cluster.String())
	c.acknowledgeRecovery()
	if !c.await(recoveryTimeout, c.isRebuilt) {
		c.t.Errorf("not healthy after marking data as lost: %s", c.describeProblems())
	}
	if n := c.status().Repair.LostData; n < int64(len(lost)) {
		c.t.Errorf("status reports %d lost objects, want at least %d", n, len(lost))
	}
	for key := range lost {
		if err := verifyObject(c.t.Context(), c.engine(0), key, c.ledger.keys[key]); !errors.Is(err, object.ErrDataLost) {
			c.t.Errorf("%s: got %v, want ErrDataLost", key, err)
		}
	}
	if again := c.lostKeys(here, ""); len(again) != len(lost) {
		c.t.Errorf("%d keys were lost, and now %d", len(lost), len(again))
	}
}

// acknowledgeRecovery checks that the status reports a recovery, and acknowledges it.
func (c *cluster) acknowledgeRecovery() {
	c.t.Helper()
	if n, err := c.anyServer().Operator.AcknowledgeRecoveries(c.t.Context(), c.status().RecoveryCode); n == 0 || err != nil {
		c.t.Fatalf("%d recoveries were acknowledged: %v\n%s", n, err, c.describeProblems())
	}
}

// isRebuilt reports whether the cluster has full redundancy again, ignoring objects that were
// marked as permanently lost.
func (c *cluster) isRebuilt() bool {
	s := c.status()
	return c.isHealthy() || s != nil && s.Repair.LostData > 0 && len(s.Trouble) == 1 && s.Repair.Queued == 0 && s.Redundancy.LostDrives == 0 && c.allServing()
}

// lostKeys returns the keys of unreadable objects. If confirmID is the cluster ID, it also marks
// their data as lost.
func (c *cluster) lostKeys(s *server.Ready, confirmID string) map[string]bool {
	all := map[string]bool{}
	for from := (*object.LostCursor)(nil); ; {
		page, err := s.Lost.FindLostVersions(c.t.Context(), "", from, confirmID)
		if err != nil {
			c.t.Fatal(err)
		}
		for _, v := range page.Lost {
			all[v.Key] = true
		}
		if from = page.Next; from == nil {
			return all
		}
	}
}

// The replicas of a removed node may not have been rebuilt yet, and may be the most recent ones.
// Revival must not treat them as missing.
func TestRevivalUsesRemovedNodeThatStillRuns(t *testing.T) {
	t.Parallel()
	seed, dir, h := *firstSeed, vfstest.MemoryDir(t), &history{}
	defer h.startWatchdog(seed)()
	defer h.report(t, seed, time.Now())
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, seed, dir, h)
		defer c.shutdown()
		c.nodes = nil
		c.addNodes(5, 1)
		c.formCluster()
		stop := c.startLoad()
		time.Sleep(10 * time.Second)
		stop()
		here := c.anyServer()
		c.addNodes(1, 1)
		c.nodes[5].start()
		time.Sleep(2 * time.Minute) // let some groups move there, leaving the removed node as their only survivor
		if _, err := here.Operator.RemoveNode(t.Context(), c.nodes[1].name, true); err != nil {
			t.Fatal(err)
		}
		gone := slices.Clone(c.nodes[2:])
		for _, n := range gone {
			n.crash()
		}
		c.nodes = c.nodes[:2]
		time.Sleep(time.Minute)
		l, err := here.Reviver.FindLosses(t.Context())
		if err != nil || len(l.Lost) != l.Groups || len(l.Missing) != 4 || l.Drives != 2 {
			t.Fatalf("with four of six drives lost: %+v, %v", l, err)
		}
		if l, err = here.Reviver.Revive(t.Context(), l.Code); err != nil || l.Leaderless > 0 {
			t.Fatalf("after revival: %+v, %v", l, err)
		}
		c.addNodes(4, 1)
		for _, n := range c.nodes[2:] {
			n.start()
		}
		for _, n := range gone {
			if _, err := here.Operator.RemoveNodeWithDataLoss(t.Context(), n.name, l.Cluster.String()); err != nil {
				t.Fatal(err)
			}
		}
		removed := c.nodes[1]
		defer removed.stop()
		c.nodes = slices.Delete(c.nodes, 1, 2)
		c.await(recoveryTimeout, c.allServing)
		c.lostKeys(here, l.Cluster.String())
		c.acknowledgeRecovery()
		if !c.await(4*time.Minute, c.isRebuilt) { // a leader that cannot be moved yet must not delay the other groups
			t.Errorf("not healthy with new nodes: %s", c.describeProblems())
		}
	})
}
