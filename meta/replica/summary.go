package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"holdfast/internal/fields"
	"holdfast/node/drive/log"
)

// A start replays the raft log to learn where the replicas of a drive stand and where their entries are: up to gigabytes of it while
// a member catches up. So the end of a loop sums that up, and the drive keeps the summary if it is closed cleanly. The next start
// takes it in place of the replay. Integers are unsigned varints, unless said otherwise:
//
//	version = 1
//	dead replicas: count × (group | raft ID | lost)
//	replicas: count × (group | raft ID | base: index, term | length, configuration | hard state: term, vote, commit
//	          | place of the last record with that: segment, offset
//	          | entries: count × (type | segment, or 0: in the record of the entry before | offset of the record, unless 0
//	                              | term | offset and size of the data in the record))
//
// It holds what decodeRecord would have found, less the entries that the replica has forgotten.
const summaryVersion = 1

// errSummary: the summary makes no sense. The log has everything.
var errSummary = errors.New("replica: malformed summary of a raft log")

// summary is what the next start must know of the log, which is closed; nil if only a replay tells.
func (l *loop) summary() []byte {
	if l.resting == nil || l.batch != nil || len(l.halted) > 0 {
		return nil
	}
	for _, b := range l.inflight { // written since the loop ended
		if b.err != nil {
			return nil
		}
		b.place()
	}
	l.inflight = nil
	s := binary.AppendUvarint(nil, summaryVersion)
	s = binary.AppendUvarint(s, uint64(len(l.dead)))
	for group, d := range l.dead {
		lost := uint64(0)
		if d.lost {
			lost = 1
		}
		s = appendUvarints(s, uint64(group), d.raftID, lost)
	}
	s = binary.AppendUvarint(s, uint64(len(l.resting)))
	for _, r := range l.resting {
		if r.installing || r.gap != nil || r.st.hardPos.IsZero() {
			return nil
		}
		s = appendUvarints(s, uint64(r.group), r.id, r.st.base.index, r.st.base.term, uint64(len(r.baseConfig)))
		s = append(s, r.baseConfig...)
		s = appendUvarints(s, r.kept.term, r.kept.vote, r.kept.commit, r.st.hardPos.Segment, uint64(r.st.hardPos.Offset), uint64(len(r.st.refs)))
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

// summary is record for a log that was summed up.
func (r *recovery) summary(s []byte) error {
	d := fields.Reader{Buf: s}
	if version := d.Uvarint(); version != summaryVersion {
		return fmt.Errorf("%w: version %d", errSummary, version)
	}
	for range d.Count() {
		r.dead[uint32(d.Uvarint())] = deadReplica{d.Uvarint(), d.Uvarint() == 1}
	}
	for range d.Count() {
		group := uint32(d.Uvarint())
		g := &found{raftID: d.Uvarint()}
		g.st.base, g.st.cacheLimit = entryID{d.Uvarint(), d.Uvarint()}, r.cache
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
		return errSummary
	}
	return nil
}
