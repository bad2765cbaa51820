package replica

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/node/drive/log"
)

// found is what a raft log says of one group's replica.
type found struct {
	raftID uint64
	st     storage
	config []byte // at the base
	hard   hardState
	// floating: the section with the base was cut off. The entries that are left begin at or
	// before what the KV has applied, or they would not have been cut, and the base follows from that.
	floating bool
	// behind: the KV has a newer snapshot than the log, which must begin anew there before anything follows.
	behind bool
	// stateless: the log is sound, and what the KV had is lost. See refill.go.
	stateless bool
	// gap is set while entries are missing (see gap.go). The commit index of later records may
	// cover entries that the missing record replaced, so appendCommit counts instead.
	gap          *logGap
	appendCommit uint64 // the commit index when entries were last appended
}

// started reports whether there is more than the beginning of a new group.
func (g *found) started() bool {
	return g.floating || len(g.st.refs) > 0 || g.hard.term > initialTerm || g.st.base.index > 1
}

// recovery gathers what a drive's log says while it is replayed.
type recovery struct {
	groups map[uint32]*found
	dead   map[uint32]deadReplica
	// newest is, by group, what the KV has: entries up to its applied index need no memory.
	newest map[uint32]*kvState
	cache  int
}

func newRecovery(kv map[uint32]*kvState, cache int) *recovery {
	return &recovery{groups: map[uint32]*found{}, dead: map[uint32]deadReplica{}, newest: kv, cache: cache}
}

func (r *recovery) record(pos log.Pos, kind uint8, payload []byte) error {
	if kind != kindSections {
		return fmt.Errorf("%w: kind %d at %s", errRecord, kind, pos)
	}
	return decodeRecord(payload, func(s *section) error { return r.section(pos, s) })
}

func (r *recovery) section(pos log.Pos, s *section) error {
	if s.flags&isDead != 0 {
		if s.raftID >= r.dead[s.group].raftID {
			r.dead[s.group] = deadReplica{s.raftID, s.flags&isLost != 0}
		}
		if g := r.groups[s.group]; g != nil && g.raftID <= s.raftID {
			delete(r.groups, s.group)
		}
		return nil
	}
	if s.raftID <= r.dead[s.group].raftID {
		return nil // written before it was dropped, carried behind by a rewrite
	}
	g, based := r.groups[s.group], s.flags&hasBase != 0
	if g == nil || g.raftID < s.raftID || based && g.raftID != s.raftID { // the base may be in a gap
		g = &found{raftID: s.raftID, floating: true, st: storage{cacheLimit: r.cache}}
		r.groups[s.group] = g
	}
	if g.raftID != s.raftID {
		return fmt.Errorf("%w: group %d: raft ID %d begins without a base at %s", errRecord, s.group, s.raftID, pos)
	}
	if based {
		g.floating, g.config = false, slices.Clone(s.config)
		g.st.beginBehind(s.base)
	}
	if s.flags&hasHard != 0 {
		g.hard, g.st.hardPos = s.hard, pos
	}
	return r.entries(g, pos, s)
}

func (r *recovery) entries(g *found, pos log.Pos, s *section) error {
	for len(s.entries) > 0 && g.st.has(s.entries[0].id) { // written forward. It stays where it was: positions ascend, see storage.oldest
		s.entries = s.entries[1:]
	}
	if len(s.entries) == 0 {
		return nil
	}
	var applied uint64
	if kv := r.newest[s.group]; kv != nil && kv.raftID == s.raftID {
		applied = kv.applied.index
	}
	entries := make([]*pb.Entry, len(s.entries))
	for i, e := range s.entries {
		var data []byte
		if e.id.index > applied { // will be applied: keep it if there is room
			data = slices.Clone(e.data)
		}
		entries[i] = newEntry(e.typ, e.id, data)
	}
	if first := s.entries[0].id.index; g.floating && (len(g.st.refs) == 0 || first <= g.st.base.index) {
		g.st.reset(entryID{index: first - 1}) // of unknown term; merge moves it
	}
	if s.entries[0].id.index > g.st.last()+1 {
		g.skipAfterGap(s.entries[len(s.entries)-1].id)
		return nil
	}
	if err := g.st.append(entries); err != nil {
		return fmt.Errorf("%w: group %d at %s: %w", errRecord, s.group, pos, err)
	}
	for _, e := range s.entries {
		g.st.ref(e.id.index).size = uint32(len(e.data))
		g.st.placed(e.id, pos, e.offset)
	}
	if g.appendCommit = g.hard.commit; g.gap != nil && !g.st.lastID().olderThan(g.gap.floor) {
		g.gap = nil
	}
	g.st.uncache(applied) // their data were not kept
	g.st.shrink()
	return nil
}

// initialTerm is the term of the base of a new group.
const initialTerm = 1

// errLost: the log and the KV do not fit together any more; the replica must not vote again.
var errLost = errors.New("replica: log or state lost")

// merge joins what the log and the KV say into where the replica stands. st is what the KV holds
// or, for a replica whose KV state was never flushed, the base of its log.
func (g *found) merge(kv *kvState) (*kvState, error) {
	st := kv
	if st == nil || st.raftID != g.raftID {
		switch {
		case g.floating && len(g.st.refs) == 0: // nor does anything say where it ended
			return nil, fmt.Errorf("%w: the log was cut and the KV has no state", errLost)
		case g.floating, g.st.base.index > 1:
			return g.mergeStateless(kv)
		}
		config, err := decodeConfig(g.config)
		if err != nil {
			return nil, err
		}
		st = &kvState{raftID: g.raftID, applied: g.st.base, config: config}
	}
	if g.floating && len(g.st.refs) == 0 {
		g.st.reset(st.applied)
	}
	if st.applied.index < g.st.base.index { // the KV has lost transactions that it had flushed
		return g.mergeStateless(kv)
	}
	if g.floating && st.applied.index == g.st.base.index {
		g.st.base.term = st.applied.term
	}
	switch term, err := g.st.Term(st.applied.index); {
	case err == nil && term == st.applied.term:
	case st.applied.index == st.installed: // the record of the newest snapshot is not in the log
		g.st.reset(st.applied)
		g.behind = true
		if g.hard.term < st.applied.term { // nor the term in which it came, so it has not voted in it
			g.hard.term, g.hard.vote = st.applied.term, 0
		}
	default:
		return nil, fmt.Errorf("%w: applied %d of term %d, the log ends at %d", errLost, st.applied.index, st.applied.term, g.st.last())
	}
	if g.floating && g.st.base.index < st.applied.index {
		g.st.compact(st.applied.index) // whose term is known
	}
	return st, g.finish(st.applied.index)
}

// mergeStateless is merge for a replica that has its log alone. old is what the KV has of the group, which is of no use.
func (g *found) mergeStateless(old *kvState) (*kvState, error) {
	st := &kvState{raftID: g.raftID, config: emptyConfig()}
	if old != nil {
		if old.raftID > g.raftID {
			return nil, fmt.Errorf("%w: the KV has replica %d", errLost, old.raftID)
		}
		st.rangeID = old.rangeID
	}
	g.stateless = true
	return st, g.finish(g.st.base.index)
}

// finish checks the hard state against the entries. What was applied is committed: the log may not say so yet.
func (g *found) finish(applied uint64) error {
	if last, _ := g.st.Term(g.st.last()); g.hard.term < last {
		return fmt.Errorf("%w: term %d, but the last entry is of term %d", errLost, g.hard.term, last)
	}
	if g.gap != nil {
		g.hard.commit = g.appendCommit
	}
	g.hard.commit = min(max(g.hard.commit, applied), g.st.last())
	return nil
}
