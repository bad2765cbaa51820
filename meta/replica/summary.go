package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"holdfast/internal/fields"
	"holdfast/node/drive/log"
)

// The log summary avoids a replay at startup. Replaying the raft log recovers the state of each
// replica and the positions of its entries, but can be slow, because the log can grow to gigabytes
// while a member catches up. Each drive's Raft loop therefore summarizes this information when it
// exits. If the drive is closed cleanly, the summary is stored, and is loaded at the next start
// instead of replaying the log. All integers are unsigned varints:
//
//	summary     version = 1 | count × tombstone | count × replica
//	tombstone   group | raft ID | 1 if the replica was lost, otherwise 0
//	replica     group | raft ID | base index | base term | configuration length | configuration
//	            | hard state | count × entry
//	hard state  term | vote | commit | segment and offset of the last record that holds them
//	entry       type | segment | [record offset] | term | data offset in the record | data size
//
// If an entry is in the same record as the previous entry, its segment is 0 and its record offset
// is omitted.
//
// The summary holds the same information as a replay, except for entries that the replica has
// compacted.
const summaryVersion = 1

// errMalformedSummary indicates an invalid summary. The log is replayed instead, so no data is
// lost.
var errMalformedSummary = errors.New("replica: malformed raft log summary")

// encodeSummary returns a summary of the closed log, or nil if the next start has to replay it.
func (l *loop) encodeSummary() []byte {
	if l.finalReplicas == nil || l.batch != nil || len(l.halted) > 0 {
		return nil
	}
	for _, b := range l.inflight { // these batches completed after the loop exited
		if b.err != nil {
			return nil
		}
		b.recordPositions()
	}
	l.inflight = nil
	s := binary.AppendUvarint(nil, summaryVersion)
	s = binary.AppendUvarint(s, uint64(len(l.tombstones)))
	for group, d := range l.tombstones {
		lost := uint64(0)
		if d.lost {
			lost = 1
		}
		s = appendUvarints(s, uint64(group), d.raftID, lost)
	}
	s = binary.AppendUvarint(s, uint64(len(l.finalReplicas)))
	for _, r := range l.finalReplicas {
		if r.installing || r.gap != nil || r.st.hardPos.IsZero() {
			return nil
		}
		s = appendUvarints(s, uint64(r.group), r.id, r.st.base.index, r.st.base.term, uint64(len(r.baseConfig)))
		s = append(s, r.baseConfig...)
		s = appendUvarints(s, r.persisted.term, r.persisted.vote, r.persisted.commit, r.st.hardPos.Segment, uint64(r.st.hardPos.Offset), uint64(len(r.st.refs)))
		before := log.Pos{}
		for i := range r.st.refs {
			e := &r.st.refs[i]
			if e.pos.IsZero() {
				return nil
			}
			if s = binary.AppendUvarint(s, uint64(e.typ)); e.pos == before {
				s = binary.AppendUvarint(s, 0)
			} else {
				s = appendUvarints(s, e.pos.Segment, uint64(e.pos.Offset))
			}
			before = e.pos
			s = appendUvarints(s, e.term, uint64(e.offset), uint64(e.size))
		}
	}
	return s
}

func appendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// loadSummary restores the recovery state from a summary, as an alternative to replaying the log.
func (r *recovery) loadSummary(summary []byte) error {
	d := fields.Reader{Buf: summary}
	if version := d.Uvarint(); version != summaryVersion {
		return fmt.Errorf("%w: unsupported version %d", errMalformedSummary, version)
	}
	for range d.Count() {
		r.tombstones[uint32(d.Uvarint())] = tombstone{d.Uvarint(), d.Uvarint() == 1}
	}
	for range d.Count() {
		group := uint32(d.Uvarint())
		g := &recoveredReplica{raftID: d.Uvarint()}
		g.st.base, g.st.cacheLimit = entryID{d.Uvarint(), d.Uvarint()}, r.cacheLimit
		g.config = append([]byte(nil), d.Bytes(d.Count())...)
		g.hard = hardState{d.Uvarint(), d.Uvarint(), d.Uvarint()}
		g.st.hardPos = log.Pos{Segment: d.Uvarint(), Offset: int64(d.Uvarint())}
		g.st.refs = make([]entryRef, d.Count())
		before := log.Pos{}
		for i := range g.st.refs {
			e := &g.st.refs[i]
			e.typ = uint8(d.Uvarint())
			if segment := d.Uvarint(); segment != 0 {
				before = log.Pos{Segment: segment, Offset: int64(d.Uvarint())}
			}
			e.pos, e.term, e.offset, e.size = before, d.Uvarint(), uint32(d.Uvarint()), uint32(d.Uvarint())
		}
		r.groups[group] = g
	}
	if d.Bad || d.More() {
		return errMalformedSummary
	}
	return nil
}
