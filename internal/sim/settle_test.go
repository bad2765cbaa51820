//go:build integration

package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/scripts/faults/census"
	"holdfast/server"
)

func (c *cluster) anyServer() *server.Ready {
	for _, n := range c.nodes {
		if r := n.serving(); r != nil {
			return r
		}
	}
	return nil
}

// describeProblems explains why the cluster is not healthy.
func (c *cluster) lacks() string {
	var all []string
	if c.wound != nil && c.wound.open() {
		all = append(all, "undetected "+c.wound.what)
	}
	for _, n := range c.nodes {
		if n.serving() == nil {
			all = append(all, n.name+" is not ready")
		}
	}
	if s := c.status(); s != nil {
		all = append(all, s.Trouble...)
		for _, g := range s.Groups {
			if len(g.Trouble) > 0 || g.Leader == "" {
				all = append(all, fmt.Sprintf("group %d: %+v", g.Number, g))
			}
		}
		all = append(all, fmt.Sprintf("redundancy: %+v, repair: %+v", s.Redundancy, s.Repair))
	}
	return strings.Join(all, "\n")
}

// awaitRecovery waits until the cluster has been healthy for stableSeconds.
func (c *cluster) settle() {
	if c.t.Failed() {
		return
	}
	c.note("the faults have ended")
	began := time.Now()
	whole := 0
	if !c.await(settleLimit, func() bool {
		if whole++; c.wounded() {
			whole = 0
		}
		return whole > steady
	}) {
		c.t.Errorf("not healthy %s after the last fault: %s", settleLimit, c.lacks())
		return
	}
	c.note("healthy after %s", time.Since(began))
}

// verify reads back every written object, then stops the cluster and checks the drives.
func (c *cluster) verify() {
	if c.t.Failed() {
		return
	}
	engine := c.engine(c.rand.IntN(len(c.nodes)))
	for _, key := range slices.Sorted(maps.Keys(c.ledger.keys)) {
		if err := compare(c.t.Context(), engine, key, c.ledger.keys[key]); err != nil {
			c.t.Errorf("at the end: %v", err)
		}
	}
	// Pause rebalancing, so that the check does not catch a replica in the middle of a move.
	if _, err := c.anyServer().Operator.PauseRebalance(c.t.Context()); err != nil {
		c.t.Error(err)
	}
	if !c.await(settleLimit, c.whole) {
		c.t.Errorf("no longer healthy: %s", c.lacks())
	}
	var drives []string
	for _, n := range c.nodes {
		drives = append(drives, n.drives()...)
	}
	c.end()
	report, err := census.Take(context.Background(), census.Config{Drives: drives})
	if err != nil {
		c.t.Error(err)
		return
	}
	if err := report.Whole(); err != nil {
		c.t.Errorf("on the drives: %v", err)
	}
	c.note("%d writes acknowledged, %d not; %d shards and %d replicas verified", c.ledger.acked.Load(), c.ledger.refused.Load(), report.Shards, report.Replicas)
}
