package placement

// NarrowWidth returns the largest number of shards, up to n, that the healthy drives can hold
// without putting more of them on a node than usual. m is the number of shards that may be lost. A
// node may hold m shards, or as many as it would hold of n if all drives were healthy.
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
