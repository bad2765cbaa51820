package gossip

import (
	"time"

	"holdfast/internal/id"
)

// maxLoggedChanges is the number of rapid state changes of a node that are logged individually.
// Further changes are summarized.
const maxLoggedChanges = 4

// streak counts consecutive state changes of a node that were less than logInterval apart.
type streak struct {
	changes int
	last    time.Time
}

// recordStateChange counts a state change of a node and reports whether the node is flapping.
// Changes of a flapping node should not be logged. g.mu must be held.
func (g *Gossip) recordStateChange(node id.Node, now time.Time) bool {
	changes := g.streaks[node].changes + 1
	g.streaks[node] = streak{changes, now}
	if changes == maxLoggedChanges+1 {
		g.cfg.Logger.Warn("the connection to a node is unstable; further changes are summarized. Check its load and the network", "node", node)
	}
	return changes > maxLoggedChanges
}

// logFlappingSummaries logs a summary for each flapping node whose state has stopped changing, and
// discards the change counts of all stable nodes.
func (g *Gossip) logFlappingSummaries(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for node, s := range g.streaks {
		if now.Sub(s.last) < logInterval {
			continue
		}
		delete(g.streaks, node)
		if s.changes <= maxLoggedChanges {
			continue
		}
		alive := false
		for _, m := range g.incarnations {
			alive = alive || m.ID == node && m.Alive
		}
		if alive {
			g.cfg.Logger.Info("the connection to a node is stable again", "node", node, "changes", s.changes)
		} else {
			g.cfg.Logger.Warn("an unstable node is now unreachable", "node", node, "changes", s.changes)
		}
	}
}
