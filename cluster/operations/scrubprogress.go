package operations

import "slices"

// scrubProgress returns the combined progress of the running scrubs. It also includes scrubs that
// finished while others were still running. Otherwise the reported progress would drop whenever a
// node finished.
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
