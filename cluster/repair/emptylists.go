package repair

// emptyListCache records which groups have an empty garbage list or repair queue. It maps each such
// group to its applied index at the time of the scan. The list stays empty until the group applies
// another entry, so querying it again would waste a round of heartbeats. Each loop has its own
// cache.
type emptyListCache map[uint32]uint64

// scanUnlessEmpty calls the scan function and returns the list length that it reports. If the
// group's list is known to be empty, it returns 0 without scanning.
func (c emptyListCache) scanUnlessEmpty(groups Groups, group uint32, scan func() (int64, error)) (int64, error) {
	// Read the index first, so that entries added during the scan trigger another scan.
	term, applied := groups.LeaderState(group)
	if cached, known := c[group]; known && term != 0 && cached == applied {
		return 0, nil
	}
	delete(c, group)
	n, err := scan()
	if term != 0 && n == 0 && err == nil {
		c[group] = applied
	}
	return n, err
}
