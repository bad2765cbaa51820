package raftlog

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftstate"
	"holdfast/node/drive/log"
)

// Replica holds the state of one replica as read from the raft log.
type Replica struct {
	RaftID  uint64
	Storage Storage
	Config  []byte // configuration at the base
	Hard    HardState
	// BaseTruncated is set if the section with the base was truncated from the log. Truncation
	// guarantees that the remaining entries start at or before the applied index in the KV, so the
	// base can be derived from that index.
	BaseTruncated bool
	// LogBehindSnapshot is set if the KV has a snapshot that is newer than the log. The log must
	// restart at the snapshot before anything is appended.
	LogBehindSnapshot bool
	// StateLost is set if the log is intact but the state in the KV is lost. See refill.go.
	StateLost bool
	// Gap is set while entries are missing from the log (see gap.go). The missing record may have
	// replaced earlier entries, so the commit index in later records cannot be trusted. Recovery
	// uses appendCommit instead.
	Gap          *Gap
	appendCommit uint64 // the commit index when entries were last appended
}

// HasStarted reports whether the replica has progressed past its bootstrap record.
func (r *Replica) HasStarted() bool {
	return r.BaseTruncated || len(r.Storage.Refs) > 0 || r.Hard.Term > InitialTerm || r.Storage.Base.Index > 1
}

// Replayer accumulates the state of a drive's replicas during log replay.
type Replayer struct {
	Groups     map[uint32]*Replica
	Tombstones map[uint32]Tombstone
	// States holds each group's state as stored in the KV. Entries up to a group's applied index
	// do not need to be cached.
	States     map[uint32]*raftstate.State
	cacheLimit int
}

// NewReplayer returns a Replayer for a drive whose KV holds the given states.
func NewReplayer(states map[uint32]*raftstate.State, cacheLimit int) *Replayer {
	return &Replayer{Groups: map[uint32]*Replica{}, Tombstones: map[uint32]Tombstone{}, States: states, cacheLimit: cacheLimit}
}

// ReplayRecord processes the next record of the log.
func (r *Replayer) ReplayRecord(pos log.Pos, kind uint8, payload []byte) error {
	if kind != KindSections {
		return fmt.Errorf("%w: unknown record kind %d at %s", raftgroup.ErrMalformedRecord, kind, pos)
	}
	return decodeRecord(payload, func(s *Section) error { return r.replaySection(pos, s) })
}

func (r *Replayer) replaySection(pos log.Pos, s *Section) error {
	if s.Flags&isDead != 0 {
		if s.RaftID >= r.Tombstones[s.Group].RaftID {
			r.Tombstones[s.Group] = Tombstone{s.RaftID, s.Flags&isLost != 0}
		}
		if g := r.Groups[s.Group]; g != nil && g.RaftID <= s.RaftID {
			delete(r.Groups, s.Group)
		}
		return nil
	}
	if s.RaftID <= r.Tombstones[s.Group].RaftID {
		return nil // a rewrite can place a dropped replica's section after its tombstone
	}
	g, hasBasePart := r.Groups[s.Group], s.Flags&HasBase != 0
	if g == nil || g.RaftID < s.RaftID || hasBasePart && g.RaftID != s.RaftID { // the base may be in a gap
		g = &Replica{RaftID: s.RaftID, BaseTruncated: true, Storage: Storage{CacheLimit: r.cacheLimit}}
		r.Groups[s.Group] = g
	}
	if g.RaftID != s.RaftID {
		return fmt.Errorf("%w: group %d: raft ID %d has no base record at %s", raftgroup.ErrMalformedRecord, s.Group, s.RaftID, pos)
	}
	if hasBasePart {
		g.BaseTruncated, g.Config = false, slices.Clone(s.Config)
		g.Storage.replayBase(s.Base)
	}
	if s.Flags&HasHard != 0 {
		g.Hard, g.Storage.HardPos = s.Hard, pos
	}
	return r.replayEntries(g, pos, s)
}

func (r *Replayer) replayEntries(recovered *Replica, pos log.Pos, s *Section) error {
	// Skip entries that were already replayed from an earlier record, so that they keep their old
	// positions. Positions must be in ascending order; see storage.OldestPos.
	for len(s.entries) > 0 && recovered.Storage.hasEntry(s.entries[0].id) {
		s.entries = s.entries[1:]
	}
	if len(s.entries) == 0 {
		return nil
	}
	var applied uint64
	if kv := r.States[s.Group]; kv != nil && kv.RaftID == s.RaftID {
		applied = kv.Applied.Index
	}
	entries := make([]*pb.Entry, len(s.entries))
	for i, e := range s.entries {
		var data []byte
		if e.id.Index > applied { // not applied yet, so cache the data if it fits
			data = slices.Clone(e.data)
		}
		entries[i] = NewEntry(e.typ, e.id, data)
	}
	if first := s.entries[0].id.Index; recovered.BaseTruncated && (len(recovered.Storage.Refs) == 0 || first <= recovered.Storage.Base.Index) {
		recovered.Storage.Reset(history.EntryID{Index: first - 1}) // the term is unknown until reconcile fixes the base
	}
	if s.entries[0].id.Index > recovered.Storage.Last()+1 {
		recovered.recordSkippedEntries(s.entries[len(s.entries)-1].id)
		return nil
	}
	if err := recovered.Storage.Append(entries); err != nil {
		return fmt.Errorf("%w: group %d at %s: %w", raftgroup.ErrMalformedRecord, s.Group, pos, err)
	}
	for _, e := range s.entries {
		recovered.Storage.Ref(e.id.Index).Size = uint32(len(e.data))
		recovered.Storage.SetPosition(e.id, pos, e.offset)
	}
	if recovered.appendCommit = recovered.Hard.Commit; recovered.Gap != nil && !recovered.Storage.LastID().OlderThan(recovered.Gap.Floor) {
		recovered.Gap = nil
	}
	recovered.Storage.evictThrough(applied) // the data of applied entries was not loaded
	recovered.Storage.TrimCache()
	return nil
}

// InitialTerm is the term of a new group's base entry.
const InitialTerm = 1

// ErrReplicaLost indicates that the log and the KV are inconsistent, so the replica must not vote
// again.
var ErrReplicaLost = errors.New("replica: raft log or state is lost")

// ErrLogBehind is an ErrReplicaLost for a log that ends before the state in the KV.
var ErrLogBehind = fmt.Errorf("%w: the database is newer than the log", ErrReplicaLost)

// Reconcile combines the recovered log with the state in the KV, and returns the state from which
// the replica resumes. If the replica's state was never flushed to the KV, it resumes from the base
// of its log.
func (r *Replica) Reconcile(kv *raftstate.State) (*raftstate.State, error) {
	st := kv
	if st == nil || st.RaftID != r.RaftID {
		switch {
		case r.BaseTruncated && len(r.Storage.Refs) == 0: // the end of the log is unknown too
			return nil, fmt.Errorf("%w: the log was truncated and the database has no state for the replica", ErrReplicaLost)
		case r.BaseTruncated, r.Storage.Base.Index > 1:
			return r.reconcileWithoutState(kv)
		}
		config, err := raftgroup.DecodeConfig(r.Config)
		if err != nil {
			return nil, err
		}
		st = &raftstate.State{RaftID: r.RaftID, Applied: r.Storage.Base, Config: config}
	}
	if r.BaseTruncated && len(r.Storage.Refs) == 0 {
		r.Storage.Reset(st.Applied)
	}
	if st.Applied.Index < r.Storage.Base.Index { // the KV has lost flushed transactions
		return r.reconcileWithoutState(kv)
	}
	if r.BaseTruncated && st.Applied.Index == r.Storage.Base.Index {
		r.Storage.Base.Term = st.Applied.Term
	}
	switch term, err := r.Storage.Term(st.Applied.Index); {
	case err == nil && term == st.Applied.Term:
	case st.Applied.Index == st.Installed: // the log has no record of the latest snapshot
		r.Storage.Reset(st.Applied)
		r.LogBehindSnapshot = true
		// The log has no record of the snapshot's term either, so the replica has not voted in that
		// term.
		if r.Hard.Term < st.Applied.Term {
			r.Hard.Term, r.Hard.Vote = st.Applied.Term, 0
		}
	case st.Applied.Index > r.Storage.Last():
		return nil, fmt.Errorf("%w: applied index %d, last index %d", ErrLogBehind, st.Applied.Index, r.Storage.Last())
	default:
		return nil, fmt.Errorf("%w: applied index %d (term %d) does not match the log, which ends at index %d", ErrReplicaLost, st.Applied.Index, st.Applied.Term, r.Storage.Last())
	}
	if r.BaseTruncated && r.Storage.Base.Index < st.Applied.Index {
		r.Storage.Compact(st.Applied.Index) // moves the base to an entry with a known term
	}
	return st, r.reconcileHardState(st.Applied.Index)
}

// reconcileWithoutState is like reconcile, but for a replica that has a log and no usable state.
// The old argument is the group's stale state in the KV, or nil.
func (r *Replica) reconcileWithoutState(old *raftstate.State) (*raftstate.State, error) {
	st := &raftstate.State{RaftID: r.RaftID, Config: raftgroup.EmptyConfig()}
	if old != nil {
		if old.RaftID > r.RaftID {
			return nil, fmt.Errorf("%w: the database holds the state of a newer replica (raft ID %d)", ErrReplicaLost, old.RaftID)
		}
		st.RangeID = old.RangeID
	}
	r.StateLost = true
	return st, r.reconcileHardState(r.Storage.Base.Index)
}

// reconcileHardState validates the hard state against the entries. It raises the commit index to at
// least the applied index, because the stored commit index can lag.
func (r *Replica) reconcileHardState(applied uint64) error {
	if last, _ := r.Storage.Term(r.Storage.Last()); r.Hard.Term < last {
		return fmt.Errorf("%w: hard state term %d is lower than the last entry's term %d", ErrReplicaLost, r.Hard.Term, last)
	}
	if r.Gap != nil {
		r.Hard.Commit = r.appendCommit
	}
	r.Hard.Commit = min(max(r.Hard.Commit, applied), r.Storage.Last())
	return nil
}

// ReadLogCoverage returns the coverage of the raft log that read replays. It omits the replicas
// that could not continue without their state.
func ReadLogCoverage(read func(replay func(log.Pos, uint8, []byte) error) error) (raftgroup.LogCoverage, error) {
	rec := NewReplayer(nil, 0)
	if err := read(rec.ReplayRecord); err != nil {
		return nil, err
	}
	coverage := raftgroup.LogCoverage{}
	for group, g := range rec.Groups {
		if _, err := g.Reconcile(nil); err != nil || g.Gap != nil || g.Storage.Base.Index == 0 {
			continue
		}
		if coverage[group] = 0; g.StateLost {
			coverage[group] = g.Storage.Base.Index
		}
	}
	return coverage, nil
}

// Gap describes entries that a replica may have acknowledged but does not have.
type Gap struct {
	Floor    history.EntryID            // the newest entry that may have been acknowledged
	Reported map[uint64]history.EntryID // the last entries of other members, by raft ID
	LedSince uint64                     // the tick at which the group was first seen with its leader; 0 if it has no leader
	Warned   bool                       // whether the warning about an oversized log has been logged
}

// recordSkippedEntries records that replay dropped the entries after a gap, up to and including the
// given entry.
func (r *Replica) recordSkippedEntries(last history.EntryID) {
	if r.Gap == nil {
		r.Gap = &Gap{Reported: map[uint64]history.EntryID{}}
	}
	if r.Gap.Floor.OlderThan(last) {
		r.Gap.Floor = last
	}
}
