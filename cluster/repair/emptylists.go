package repair

// emptyListCache maps each group whose list was empty to its applied index at that time. The list
// stays empty until the group applies another entry, so a query would only waste a round of
// heartbeats. Each loop has its own cache.
type emptyListCache map[uint32]uint64

// scanUnlessEmpty calls list, which returns the length of the group's list, unless the list is
// known to be empty.
func (b emptyListCache) scanUnlessEmpty(groups Groups, group uint32, list func() (int64, error)) (int64, error) {
	// Read the index first, so that entries added during the scan trigger another scan.
	term, applied := groups.LeaderState(group)
	if cached, known := b[group]; known && term != 0 && cached == applied {
		return 0, nil
	}
	delete(b, group)
	n, err := list()
	if term != 0 && n == 0 && err == nil {
		b[group] = applied
	}
	return n, err
}
