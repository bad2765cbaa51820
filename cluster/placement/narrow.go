package placement

// NarrowWidth returns the largest number of shards, up to n, that the healthy drives can hold
// without exceeding the per-node limit. That limit is the one that would apply to n shards if all
// drives were healthy (see maxPerNode). m is the number of shards that may be lost.
func NarrowWidth(drives []Candidate, n, m int) int {
	var all, healthy []domainCount
	for i := range drives {
		if !(drives[i].Weight > 0) {
			continue
		}
		if all, _ = addToDomain(all, drives, i, sameNode); drives[i].Healthy {
			healthy, _ = addToDomain(healthy, drives, i, sameNode)
		}
	}
	width, nodeLimit := 0, maxPerNode(all, n, m)
	for _, node := range healthy {
		width += min(node.drives, nodeLimit)
	}
	return min(width, n)
}
