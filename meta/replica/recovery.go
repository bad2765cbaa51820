package replica

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/node/drive/log"
)

// recoveredReplica holds the state of one replica as read from the raft log.
type recoveredReplica struct {
	raftID uint64
	st     storage
	config []byte // configuration at the base
	hard   hardState
	// baseTruncated is set if the section with the base was truncated from the log. Truncation
	// guarantees that the remaining entries start at or before the applied index in the KV, so the
	// base can be derived from that index.
	baseTruncated bool
	// logBehindSnapshot is set if the KV has a snapshot that is newer than the log. The log must
	// restart at the snapshot before anything is appended.
	logBehindSnapshot bool
	// stateLost is set if the log is intact but the state in the KV is lost. See refill.go.
	stateLost bool
	// gap is set while entries are missing from the log (see gap.go). The missing record may have
	// replaced earlier entries, so the commit index in later records cannot be trusted. Recovery
	// uses appendCommit instead.
	gap          *logGap
	appendCommit uint64 // the commit index when entries were last appended
}

// hasStarted reports whether the replica has progressed past its bootstrap record.
func (r *recoveredReplica) hasStarted() bool {
	return r.baseTruncated || len(r.st.refs) > 0 || r.hard.term > initialTerm || r.st.base.index > 1
}

// recovery accumulates the state of a drive's replicas during log replay.
type recovery struct {
	groups     map[uint32]*recoveredReplica
	tombstones map[uint32]tombstone
	// kvStates holds each group's state as stored in the KV. Entries up to a group's applied index
	// do not need to be cached.
	kvStates   map[uint32]*kvState
	cacheLimit int
}

func newRecovery(states map[uint32]*kvState, cacheLimit int) *recovery {
	return &recovery{groups: map[uint32]*recoveredReplica{}, tombstones: map[uint32]tombstone{}, kvStates: states, cacheLimit: cacheLimit}
}

func (r *recovery) replayRecord(pos log.Pos, kind uint8, payload []byte) error {
	if kind != kindSections {
		return fmt.Errorf("%w: unknown record kind %d at %s", errMalformedRecord, kind, pos)
	}
	return decodeRecord(payload, func(s *section) error { return r.replaySection(pos, s) })
}

func (r *recovery) replaySection(pos log.Pos, s *section) error {
	if s.flags&isDead != 0 {
		if s.raftID >= r.tombstones[s.group].raftID {
			r.tombstones[s.group] = tombstone{s.raftID, s.flags&isLost != 0}
		}
		if g := r.groups[s.group]; g != nil && g.raftID <= s.raftID {
			delete(r.groups, s.group)
		}
		return nil
	}
	if s.raftID <= r.tombstones[s.group].raftID {
		return nil // a rewrite can place a dropped replica's section after its tombstone
	}
	g, hasBasePart := r.groups[s.group], s.flags&hasBase != 0
	if g == nil || g.raftID < s.raftID || hasBasePart && g.raftID != s.raftID { // the base may be in a gap
		g = &recoveredReplica{raftID: s.raftID, baseTruncated: true, st: storage{cacheLimit: r.cacheLimit}}
		r.groups[s.group] = g
	}
	if g.raftID != s.raftID {
		return fmt.Errorf("%w: group %d: raft ID %d has no base record at %s", errMalformedRecord, s.group, s.raftID, pos)
	}
	if hasBasePart {
		g.baseTruncated, g.config = false, slices.Clone(s.config)
		g.st.replayBase(s.base)
	}
	if s.flags&hasHard != 0 {
		g.hard, g.st.hardPos = s.hard, pos
	}
	return r.replayEntries(g, pos, s)
}

func (r *recovery) replayEntries(recovered *recoveredReplica, pos log.Pos, s *section) error {
	// Skip entries that were already replayed from an earlier record, so that they keep their old
	// positions. Positions must be in ascending order; see storage.oldestPos.
	for len(s.entries) > 0 && recovered.st.hasEntry(s.entries[0].id) {
		s.entries = s.entries[1:]
	}
	if len(s.entries) == 0 {
		return nil
	}
	var applied uint64
	if kv := r.kvStates[s.group]; kv != nil && kv.raftID == s.raftID {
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
	if first := s.entries[0].id.index; recovered.baseTruncated && (len(recovered.st.refs) == 0 || first <= recovered.st.base.index) {
		recovered.st.reset(entryID{index: first - 1}) // the term is unknown until reconcile fixes the base
	}
	if s.entries[0].id.index > recovered.st.lastIndex()+1 {
		recovered.recordSkippedEntries(s.entries[len(s.entries)-1].id)
		return nil
	}
	if err := recovered.st.append(entries); err != nil {
		return fmt.Errorf("%w: group %d at %s: %w", errMalformedRecord, s.group, pos, err)
	}
	for _, e := range s.entries {
		recovered.st.ref(e.id.index).size = uint32(len(e.data))
		recovered.st.setPosition(e.id, pos, e.offset)
	}
	if recovered.appendCommit = recovered.hard.commit; recovered.gap != nil && !recovered.st.lastID().olderThan(recovered.gap.floor) {
		recovered.gap = nil
	}
	recovered.st.evictThrough(applied) // the data of applied entries was not loaded
	recovered.st.trimCache()
	return nil
}

// initialTerm is the term of a new group's base entry.
const initialTerm = 1

// errReplicaLost indicates that the log and the KV are inconsistent, so the replica must not vote
// again.
var errReplicaLost = errors.New("replica: raft log or state is lost")

// reconcile combines the recovered log with the state in the KV, and returns the state from which
// the replica resumes. If the replica's state was never flushed to the KV, it resumes from the base
// of its log.
func (r *recoveredReplica) reconcile(kv *kvState) (*kvState, error) {
	st := kv
	if st == nil || st.raftID != r.raftID {
		switch {
		case r.baseTruncated && len(r.st.refs) == 0: // the end of the log is unknown too
			return nil, fmt.Errorf("%w: the log was truncated and the database has no state for the replica", errReplicaLost)
		case r.baseTruncated, r.st.base.index > 1:
			return r.reconcileWithoutState(kv)
		}
		config, err := decodeConfig(r.config)
		if err != nil {
			return nil, err
		}
		st = &kvState{raftID: r.raftID, applied: r.st.base, config: config}
	}
	if r.baseTruncated && len(r.st.refs) == 0 {
		r.st.reset(st.applied)
	}
	if st.applied.index < r.st.base.index { // the KV has lost flushed transactions
		return r.reconcileWithoutState(kv)
	}
	if r.baseTruncated && st.applied.index == r.st.base.index {
		r.st.base.term = st.applied.term
	}
	switch term, err := r.st.Term(st.applied.index); {
	case err == nil && term == st.applied.term:
	case st.applied.index == st.installed: // the log has no record of the latest snapshot
		r.st.reset(st.applied)
		r.logBehindSnapshot = true
		// The log has no record of the snapshot's term either, so the replica has not voted in that
		// term.
		if r.hard.term < st.applied.term {
			r.hard.term, r.hard.vote = st.applied.term, 0
		}
	default:
		return nil, fmt.Errorf("%w: applied index %d (term %d) does not match the log, which ends at index %d", errReplicaLost, st.applied.index, st.applied.term, r.st.lastIndex())
	}
	if r.baseTruncated && r.st.base.index < st.applied.index {
		r.st.compact(st.applied.index) // moves the base to an entry with a known term
	}
	return st, r.reconcileHardState(st.applied.index)
}

// reconcileWithoutState is like reconcile, but for a replica that has a log and no usable state.
// The old argument is the group's stale state in the KV, or nil.
func (r *recoveredReplica) reconcileWithoutState(old *kvState) (*kvState, error) {
	st := &kvState{raftID: r.raftID, config: emptyConfig()}
	if old != nil {
		if old.raftID > r.raftID {
			return nil, fmt.Errorf("%w: the database holds the state of a newer replica (raft ID %d)", errReplicaLost, old.raftID)
		}
		st.rangeID = old.rangeID
	}
	r.stateLost = true
	return st, r.reconcileHardState(r.st.base.index)
}

// reconcileHardState validates the hard state against the entries. It raises the commit index to at
// least the applied index, because the stored commit index can lag.
func (r *recoveredReplica) reconcileHardState(applied uint64) error {
	if last, _ := r.st.Term(r.st.lastIndex()); r.hard.term < last {
		return fmt.Errorf("%w: hard state term %d is lower than the last entry's term %d", errReplicaLost, r.hard.term, last)
	}
	if r.gap != nil {
		r.hard.commit = r.appendCommit
	}
	r.hard.commit = min(max(r.hard.commit, applied), r.st.lastIndex())
	return nil
}
