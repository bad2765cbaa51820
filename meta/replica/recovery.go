package replica

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/node/drive/log"
)

// recoveredReplica holds the state of one replica as read from the raft log.
type found struct {
	raftID uint64
	st     storage
	config []byte // configuration at the base
	hard   hardState
	// baseTruncated is set if the section with the base was truncated from the log. Truncation
	// guarantees that the remaining entries start at or before the applied index in the KV, so the
	// base can be derived from that index.
	floating bool
	// logBehindSnapshot is set if the KV has a snapshot that is newer than the log. The log must
	// restart at the snapshot before anything is appended.
	behind bool
	// stateless is set if the log is intact but the state in the KV is lost. See refill.go.
	stateless bool
	// gap is set while entries are missing (see gap.go). The commit index of later records may
	// cover entries that the missing record replaced, so appendCommit is used instead.
	gap          *logGap
	appendCommit uint64 // the commit index when entries were last appended
}

// hasStarted reports whether the replica has progressed past its bootstrap record.
func (g *found) started() bool {
	return g.floating || len(g.st.refs) > 0 || g.hard.term > initialTerm || g.st.base.index > 1
}

// recovery accumulates the state of a drive's replicas during log replay.
type recovery struct {
	groups map[uint32]*found
	dead   map[uint32]deadReplica
	// kvStates holds the state in the KV for each group. Entries up to its applied index do not
	// need to be cached.
	newest map[uint32]*kvState
	cache  int
}

func newRecovery(kv map[uint32]*kvState, cache int) *recovery {
	return &recovery{groups: map[uint32]*found{}, dead: map[uint32]deadReplica{}, newest: kv, cache: cache}
}

func (r *recovery) record(pos log.Pos, kind uint8, payload []byte) error {
	if kind != kindSections {
		return fmt.Errorf("%w: unknown record kind %d at %s", errRecord, kind, pos)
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
		return nil // a rewrite can place a dropped replica's section after its tombstone
	}
	g, based := r.groups[s.group], s.flags&hasBase != 0
	if g == nil || g.raftID < s.raftID || based && g.raftID != s.raftID { // the base may be in a gap
		g = &found{raftID: s.raftID, floating: true, st: storage{cacheLimit: r.cache}}
		r.groups[s.group] = g
	}
	if g.raftID != s.raftID {
		return fmt.Errorf("%w: group %d: raft ID %d starts without a base at %s", errRecord, s.group, s.raftID, pos)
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
	// skip rewritten entries and keep their old positions, which must be ascending (see
	// storage.oldestPos)
	for len(s.entries) > 0 && g.st.has(s.entries[0].id) {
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
		if e.id.index > applied { // not applied yet, so cache the data if it fits
			data = slices.Clone(e.data)
		}
		entries[i] = newEntry(e.typ, e.id, data)
	}
	if first := s.entries[0].id.index; g.floating && (len(g.st.refs) == 0 || first <= g.st.base.index) {
		g.st.reset(entryID{index: first - 1}) // the term is unknown until reconcile fixes the base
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
	g.st.uncache(applied) // the data of applied entries was not loaded
	g.st.shrink()
	return nil
}

// initialTerm is the term of a new group's base entry.
const initialTerm = 1

// errReplicaLost indicates that the log and the KV are inconsistent, so the replica must not vote
// again.
var errLost = errors.New("replica: log or state lost")

// reconcile combines the recovered log with the state in the KV, and returns the state from which
// the replica resumes. If the replica's state was never flushed to the KV, that is the base of its
// log.
func (g *found) merge(kv *kvState) (*kvState, error) {
	st := kv
	if st == nil || st.raftID != g.raftID {
		switch {
		case g.floating && len(g.st.refs) == 0: // the end of the log is unknown too
			return nil, fmt.Errorf("%w: the log was truncated and the KV has no state", errLost)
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
	if st.applied.index < g.st.base.index { // the KV has lost flushed transactions
		return g.mergeStateless(kv)
	}
	if g.floating && st.applied.index == g.st.base.index {
		g.st.base.term = st.applied.term
	}
	switch term, err := g.st.Term(st.applied.index); {
	case err == nil && term == st.applied.term:
	case st.applied.index == st.installed: // the log has no record of the latest snapshot
		g.st.reset(st.applied)
		g.behind = true
		// the log lacks the snapshot's term too, so the replica has not voted in that term
		if g.hard.term < st.applied.term {
			g.hard.term, g.hard.vote = st.applied.term, 0
		}
	default:
		return nil, fmt.Errorf("%w: applied index %d (term %d) does not match the log, which ends at index %d", errLost, st.applied.index, st.applied.term, g.st.last())
	}
	if g.floating && g.st.base.index < st.applied.index {
		g.st.compact(st.applied.index) // moves the base to an entry with a known term
	}
	return st, g.finish(st.applied.index)
}

// reconcileStateless is the variant of reconcile for a replica that has a log but no usable state.
// old is the group's stale state in the KV, if any.
func (g *found) mergeStateless(old *kvState) (*kvState, error) {
	st := &kvState{raftID: g.raftID, config: emptyConfig()}
	if old != nil {
		if old.raftID > g.raftID {
			return nil, fmt.Errorf("%w: the KV holds the state of newer replica %d", errLost, old.raftID)
		}
		st.rangeID = old.rangeID
	}
	g.stateless = true
	return st, g.finish(g.st.base.index)
}

// reconcileHardState validates the hard state against the entries. It raises the commit index to
// applied, because the stored commit index can lag.
func (g *found) finish(applied uint64) error {
	if last, _ := g.st.Term(g.st.last()); g.hard.term < last {
		return fmt.Errorf("%w: hard state term %d is lower than the last entry's term %d", errLost, g.hard.term, last)
	}
	if g.gap != nil {
		g.hard.commit = g.appendCommit
	}
	g.hard.commit = min(max(g.hard.commit, applied), g.st.last())
	return nil
}
