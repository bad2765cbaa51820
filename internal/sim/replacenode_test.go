//go:build integration

package sim

import (
	"errors"
	"slices"
	"time"
)

// replaceNode adds a new node and drains an old one while other faults continue. Half of the drains
// start together with a broken link. It runs at most once per seed.
func replaceNode(c *cluster, old *node) bool {
	if len(c.nodes) == 1 || c.leaving != nil || c.hasUnrepairedDamage() { // corruption on a retired drive is never repaired
		return false
	}
	c.leaving = old
	fresh := c.addNodeIn(old.zone, len(old.data))
	c.logEvent("%s joins to replace %s", fresh.name, old.name)
	fresh.start()
	c.schedule(c.randomDuration(20*time.Second), func() {
		if s := c.anyServer(); s != nil {
			_, err := s.Operator.DrainNode(c.t.Context(), old.name)
			c.logEvent("draining %s: %v", old.name, err)
		}
		if c.rand.IntN(2) == 0 {
			breakLink(c, []*node{old, fresh}[c.rand.IntN(2)])
		}
	})
	return true
}

// drainLeavingNode removes the old node if that is possible without force, and drains it otherwise.
// A node that restarted with empty drives has two IDs, and both are handled.
func (c *cluster) drainLeavingNode() (removed bool, err error) {
	s := c.anyServer()
	if s == nil {
		return false, errNoReadyNode
	}
	known := false
	for _, n := range c.statusFrom(s).Nodes {
		if n.Name != c.leaving.name {
			continue
		}
		known = true
		if _, removeErr := s.Operator.RemoveNode(c.t.Context(), n.ID, false); removeErr != nil {
			_, drainErr := s.Operator.DrainNode(c.t.Context(), n.ID)
			err = errors.Join(err, removeErr, drainErr)
		}
	}
	return known && err == nil, err
}

// finishReplacement removes the old node as soon as the cluster allows it without force. From then
// on, the cluster must be healthy without its drives.
func (c *cluster) finishReplacement() {
	old := c.leaving
	if old == nil || c.t.Failed() {
		return
	}
	var err error
	if !c.await(recoveryTimeout, func() (removed bool) {
		if c.allServing() {
			removed, err = c.drainLeavingNode() // a fault may have blocked the first request
		}
		return removed
	}) {
		c.t.Errorf("%s is not drained %s after the last fault: %v; %s", old.name, recoveryTimeout, err, c.describeProblems())
		return
	}
	c.logEvent("%s is removed", old.name)
	old.stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = slices.DeleteFunc(c.nodes, func(n *node) bool { return n == old })
}
