package disk

import "testing"

func entries(term uint64, indexes ...uint64) (all []entry) {
	for _, i := range indexes {
		all = append(all, entry{index: i, term: term, command: true})
	}
	return all
}

func logOf(parts ...[]entry) *raftLog {
	g := &raftLog{}
	g.beginBehind(firstIndex, 1)
	for _, part := range parts {
		for _, e := range part {
			g.add(e)
		}
	}
	return g
}

// indexRange returns the first and last usable index in the replica's log.
func span(r *Replica) [2]uint64 {
	if r.log == nil || len(r.log.entries) == 0 {
		return [2]uint64{}
	}
	return [2]uint64{r.log.entries[0].index, r.log.entries[len(r.log.entries)-1].index}
}

// If a log has a gap, the entries that continue from the records are used, and LastSeen reveals any
// lost entries.
func TestGapLeavesWhatIsBefore(t *testing.T) {
	for _, c := range []struct {
		name    string
		log     *raftLog
		applied uint64
		span    [2]uint64
		torn    bool
	}{
		{"whole", logOf(entries(2, 2, 3, 4, 5)), 3, [2]uint64{2, 5}, false},
		{"records before the gap", logOf(entries(2, 2, 3, 4), entries(2, 7, 8)), 3, [2]uint64{2, 4}, true},
		{"records after the gap", logOf(entries(2, 2, 3, 4), entries(2, 7, 8)), 7, [2]uint64{7, 8}, false},
		{"no records yet", logOf(entries(2, 2, 3, 4), entries(2, 7, 8)), 0, [2]uint64{2, 4}, true},
		{"two gaps", logOf(entries(2, 2, 3), entries(2, 5, 6), entries(2, 8, 9)), 4, [2]uint64{5, 6}, true},
		{"entries rewritten after a gap", logOf(entries(2, 2, 3, 4), entries(2, 7, 8), entries(2, 3, 4)), 3, [2]uint64{2, 4}, true},
		{"conflicting entries from before the gap", logOf(entries(2, 2, 3, 4), entries(2, 7, 8), entries(3, 4, 5)), 3, [2]uint64{2, 5}, false},
		{"records in the gap", logOf(entries(2, 2, 3), entries(2, 8, 9)), 5, [2]uint64{}, true},
	} {
		r := &Replica{log: c.log}
		r.begin()
		if c.applied > 0 {
			r.Whole, r.Applied, r.term = true, c.applied, 2
		}
		r.settle()
		_, last := r.Last()
		_, knew := r.Knew()
		if span(r) != c.span || knew > last != c.torn || !r.Whole {
			t.Errorf("%s: commands %v, Last = %d, LastSeen = %d", c.name, span(r), last, knew)
		}
		if !r.Continues(r) {
			t.Errorf("%s: the log does not continue from its own records", c.name)
		}
	}
}

// After forced quorum recovery, the same index can hold a different command.
func TestOtherHistoryIsNotFollowed(t *testing.T) {
	commands := &Replica{log: logOf(entries(2, 2, 3), entries(5, 4, 5))}
	commands.begin()
	commands.settle()
	for _, c := range []struct {
		term, applied uint64
		follows       bool
	}{{1, 1, true}, {2, 3, true}, {4, 3, false}, {5, 4, true}, {2, 4, false}, {5, 5, true}, {4, 5, false}, {5, 6, false}} {
		if got := commands.Continues(&Replica{Whole: true, Applied: c.applied, term: c.term}); got != c.follows {
			t.Errorf("records up to %d of term %d: %v", c.applied, c.term, got)
		}
	}
}
