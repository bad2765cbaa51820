package disk

import "testing"

func makeEntries(term uint64, indexes ...uint64) (all []entry) {
	for _, i := range indexes {
		all = append(all, entry{index: i, term: term, command: true})
	}
	return all
}

func makeLog(parts ...[]entry) *raftLog {
	g := &raftLog{}
	g.setBase(firstIndex, 1)
	for _, part := range parts {
		for _, e := range part {
			g.add(e)
		}
	}
	return g
}

// indexRange returns the first and last usable index in the replica's log.
func indexRange(r *Replica) [2]uint64 {
	if r.log == nil || len(r.log.entries) == 0 {
		return [2]uint64{}
	}
	return [2]uint64{r.log.entries[0].index, r.log.entries[len(r.log.entries)-1].index}
}

// If a log has a gap, the entries that continue from the records are used, and LastSeen reveals any
// lost entries.
func TestLogGapKeepsEarlierEntries(t *testing.T) {
	for _, c := range []struct {
		name    string
		log     *raftLog
		applied uint64
		span    [2]uint64
		torn    bool
	}{
		{"whole", makeLog(makeEntries(2, 2, 3, 4, 5)), 3, [2]uint64{2, 5}, false},
		{"records before the gap", makeLog(makeEntries(2, 2, 3, 4), makeEntries(2, 7, 8)), 3, [2]uint64{2, 4}, true},
		{"records after the gap", makeLog(makeEntries(2, 2, 3, 4), makeEntries(2, 7, 8)), 7, [2]uint64{7, 8}, false},
		{"no records yet", makeLog(makeEntries(2, 2, 3, 4), makeEntries(2, 7, 8)), 0, [2]uint64{2, 4}, true},
		{"two gaps", makeLog(makeEntries(2, 2, 3), makeEntries(2, 5, 6), makeEntries(2, 8, 9)), 4, [2]uint64{5, 6}, true},
		{"entries rewritten after a gap", makeLog(makeEntries(2, 2, 3, 4), makeEntries(2, 7, 8), makeEntries(2, 3, 4)), 3, [2]uint64{2, 4}, true},
		{"conflicting entries from before the gap", makeLog(makeEntries(2, 2, 3, 4), makeEntries(2, 7, 8), makeEntries(3, 4, 5)), 3, [2]uint64{2, 5}, false},
		{"records in the gap", makeLog(makeEntries(2, 2, 3), makeEntries(2, 8, 9)), 5, [2]uint64{}, true},
	} {
		r := &Replica{log: c.log}
		r.initFromLogStart()
		if c.applied > 0 {
			r.HasBaseState, r.Applied, r.term = true, c.applied, 2
		}
		r.selectUsableRun()
		_, last := r.Last()
		_, knew := r.LastSeen()
		if indexRange(r) != c.span || knew > last != c.torn || !r.HasBaseState {
			t.Errorf("%s: commands %v, Last = %d, LastSeen = %d", c.name, indexRange(r), last, knew)
		}
		if !r.ContinuesFrom(r) {
			t.Errorf("%s: the log does not continue from its own records", c.name)
		}
	}
}

// After forced quorum recovery, the same index can hold a different command.
func TestContinuesFromRejectsDivergentLog(t *testing.T) {
	commands := &Replica{log: makeLog(makeEntries(2, 2, 3), makeEntries(5, 4, 5))}
	commands.initFromLogStart()
	commands.selectUsableRun()
	for _, c := range []struct {
		term, applied uint64
		follows       bool
	}{{1, 1, true}, {2, 3, true}, {4, 3, false}, {5, 4, true}, {2, 4, false}, {5, 5, true}, {4, 5, false}, {5, 6, false}} {
		if got := commands.ContinuesFrom(&Replica{HasBaseState: true, Applied: c.applied, term: c.term}); got != c.follows {
			t.Errorf("records up to %d of term %d: %v", c.applied, c.term, got)
		}
	}
}
