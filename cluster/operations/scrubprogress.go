package operations

import "slices"

// scrubProgress adds up the running scrubs and those that finished while they were running.
// Including the latter keeps the progress from dropping when a node finishes.
func scrubProgress(nodes []NodeScrub) (done, total int64) {
	for _, n := range nodes {
		switch {
		case n.Running:
			done, total = done+n.Done, total+n.Total
		case slices.ContainsFunc(nodes, func(other NodeScrub) bool { return other.Running && n.Last.After(other.Began) }):
			done, total = done+n.Total, total+n.Total
		}
	}
	return done, total
}
