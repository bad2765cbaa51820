//go:build integration

package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"holdfast/cluster/operations"
	"holdfast/erasure"
)

// A scriptedFault leaves some data weaker than its scheme and the layout suggest. Random faults
// rarely do so for long, so some seeds run one of these in addition.
type scriptedFault int

const (
	noScriptedFault scriptedFault = iota
	newZones                      // see addZones
	slowRepair                    // see returnWithRepairPending; needs four nodes with two drives each
)

// scriptedFault returns the seed's scripted fault. Each one is part of a tenth of all seeds.
func (c *cluster) scriptedFault() scriptedFault {
	switch {
	case c.sequential || *onlyShape != "":
	case c.seed%10 == 6:
		return newZones
	case c.seed%10 == 8:
		return slowRepair
	}
	return noScriptedFault
}

// startScriptedFault starts the seed's scripted fault, which overlaps with the random faults that
// follow. The returned function must be called when those have ended.
func (c *cluster) startScriptedFault() (end func()) {
	switch c.scriptedFault() {
	case newZones:
		c.addZones()
	case slowRepair:
		c.returnWithRepairPending()
		return func() { configure(c, (*operations.Operator).SetRepairRate, 0) }
	case noScriptedFault:
	}
	return func() {}
}

// addZones adds two zones and starts to re-encode the data slowly. Until that has finished, some
// data is only in the first zone.
func (c *cluster) addZones() {
	const objects = 40 // re-encoding them takes longer than spreading the metadata replicas
	for i := range objects {
		if err := c.putObject(fmt.Sprint("first zone/", i), 200_000); err != nil {
			c.t.Errorf("a write to the first zone: %v", err)
		}
	}
	configure(c, (*operations.Operator).SetRebalanceRate, slowReencodeRate)
	for _, zone := range []string{"b", "c"} {
		n := c.addNodeIn(zone, 2)
		c.logEvent("%s joins in zone %s", n.name, zone)
		n.start()
	}
	if !c.await(startTimeout, c.allServing) {
		c.t.Errorf("the new nodes did not join within %s", startTimeout)
	}
	next := erasure.Scheme{K: 4, M: 2}
	if c.status().Scheme == next.String() {
		next = erasure.Scheme{K: 3, M: 3}
	}
	c.changeScheme(c.t.Context(), c.anyServer().Operator, next, true)
}

// returnWithRepairPending crashes a node, writes objects that lack its shards, and starts the node
// again. Repair is slow until the limit is removed.
func (c *cluster) returnWithRepairPending() {
	const objects, bytesPerSecond = 12, 64 << 10
	configure(c, (*operations.Operator).SetFullWidth, true)
	configure(c, (*operations.Operator).SetRepairRate, bytesPerSecond)
	n := c.nodes[len(c.nodes)-1]
	c.logEvent("%s crashes, and misses %d writes", n.name, objects)
	n.crash()
	time.Sleep(failoverLimit)
	for i := range objects {
		if err := c.putObject(fmt.Sprint("incomplete/", i), 400_000); err != nil {
			c.t.Errorf("a write without %s: %v", n.name, err)
		}
	}
	n.startIfDown()
}

// configure retries a change of the settings until a node accepts it.
func configure[V, R any](c *cluster, set func(*operations.Operator, context.Context, V) (R, error), value V) {
	err := errNoReadyNode
	if !c.await(recoveryTimeout, func() bool {
		if s := c.serverAt(c.rand.IntN(len(c.nodes))); s != nil {
			ctx, cancel := context.WithTimeout(c.t.Context(), requestTimeout)
			defer cancel()
			_, err = set(s.Operator, ctx, value)
		}
		return err == nil
	}) {
		c.t.Errorf("cannot change a setting: %v", err)
	}
}

// A cluster in one zone gets two more zones and a new scheme.
func TestToleranceWhileZonesAreAdded(t *testing.T) {
	runScenario(t, 3, 1, func(c *cluster) {
		c.formCluster()
		stopAudit := c.startAudit()
		defer stopAudit()
		c.addZones()
		c.awaitScheme()
		if !c.await(recoveryTimeout, func() bool { return c.status().Redundancy.MayFail.Zones.Reads == 1 }) && !c.t.Failed() {
			c.t.Errorf("the re-encoded data does not tolerate the loss of a zone: %s", c.describeProblems())
		}
	})
}

// A node of four returns, and the objects that were written without it are not repaired yet.
func TestToleranceWhileRepairIsPending(t *testing.T) {
	runScenario(t, 4, 2, func(c *cluster) {
		c.storeObjects(1)
		stopAudit := c.startAudit()
		defer stopAudit()
		c.returnWithRepairPending()
		c.awaitRecovery()
		if r := c.status().Redundancy; !c.t.Failed() && (r.LowerBound || r.MayFail.Drives.Reads != 3 || r.MayFail.Nodes.Reads != 1) {
			c.t.Errorf("after the repair: %+v, nodes %+v", r, r.MayFail.Nodes)
		}
	})
}
