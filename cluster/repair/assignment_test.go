package repair

import "testing"

// Every group must be scrubbed even if the nodes disagree on whether one of them is online.
func TestEveryGroupIsAssignedToScrubber(t *testing.T) {
	w := newTestEnv(t, 6)
	nodes := w.layout.view.Nodes[:3]
	w.layout.view.Nodes = nodes
	for _, late := range []int{0, 1} { // the node that still sees node 2 as offline
		seen := map[uint32]bool{}
		for here := range nodes {
			for i := range nodes {
				nodes[i].Local, nodes[i].Alive = i == here, i != 2 || here != late
			}
			w.layout.view.Version++
			for _, g := range w.repair.scrubber.assignedGroups() {
				seen[g] = true
			}
		}
		if len(seen) != int(w.meta.Groups()) {
			t.Errorf("node %d has a stale view: of %d groups, only %v are scrubbed", late, w.meta.Groups(), seen)
		}
	}
}
