package wire_test

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/id"
)

// The replica must learn that it was removed, even though all the members it knows have left the
// group.
func TestIsolatedReplicaLearnsOfRemoval(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		c := newCluster(t, clusterOptions{storage: 6, fronts: 1, factor: 3, groups: 1, edit: func(c *cluster) { c.wire.IsolationCheckInterval = time.Second }})
		front := c.nodes[6]
		front.mustPut(1, "key", "value")
		member := map[id.Drive]bool{}
		var away *node
		for _, m := range front.router.Status(t.Context()).Groups[1].Members {
			member[m.Drive] = true
			if n := c.nodes[m.Drive[15]-1]; n.i != c.waitForLeader(1) {
				away = n
			}
		}
		c.isolate(away.i, true, true, true)
		var free []id.Drive
		for _, n := range c.nodes[:6] {
			if !member[n.drive.ID] {
				free = append(free, n.drive.ID)
			}
		}
		for from := range member {
			to := free[0]
			free = free[1:]
			eventually(t, "a move", func() error { return front.router.MoveReplica(t.Context(), 1, from, to) })
		}
		lead := c.nodes[c.waitForLeader(1)] // restart it to discard its queued message for the old replica
		lead.stop()
		lead.start()
		c.isolate(away.i, true, true, false)
		eventually(t, "the old replica", func() error {
			if there := away.host.Status(t.Context()).Groups[1].Replicas; len(there) > 0 {
				return fmt.Errorf("the replica still exists: %+v", there)
			}
			return nil
		})
		front.expectValue(1, "key", "value")
	})
}
