package gossip

import (
	"time"

	"holdfast/internal/id"
)

// maxLoggedChanges limits how many of a node's state changes are logged individually when they
// occur in quick succession. Further changes are summarized.
const maxLoggedChanges = 4

// A streak counts consecutive state changes of a node that are less than logInterval apart.
type streak struct {
	changes int
	last    time.Time
}

// recordStateChange records that a node's state has changed, and reports whether the node is
// flapping. If it is, the caller should not log the change. g.mu must be held.
func (g *Gossip) recordStateChange(node id.Node, now time.Time) bool {
	changes := g.streaks[node].changes + 1
	g.streaks[node] = streak{changes, now}
	if changes == maxLoggedChanges+1 {
		g.cfg.Logger.Warn("the connection to a node is unstable; check the node's load and the network", "node", node)
	}
	return changes > maxLoggedChanges
}

// logFlappingSummaries logs a summary for each node that has stopped flapping. It also discards the
// streaks of all nodes that are now stable.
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
