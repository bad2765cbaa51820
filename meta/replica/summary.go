package replica

import (
	"encoding/binary"

	"holdfast/meta/raftlog"
	"holdfast/node/drive/log"
)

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
	s := binary.AppendUvarint(nil, raftlog.SummaryVersion)
	s = binary.AppendUvarint(s, uint64(len(l.tombstones)))
	for group, d := range l.tombstones {
		lost := uint64(0)
		if d.Lost {
			lost = 1
		}
		s = appendUvarints(s, uint64(group), d.RaftID, lost)
	}
	s = binary.AppendUvarint(s, uint64(len(l.finalReplicas)))
	for _, r := range l.finalReplicas {
		if r.installing || r.gap != nil || r.st.HardPos.IsZero() {
			return nil
		}
		s = appendUvarints(s, uint64(r.group), r.id, r.st.Base.Index, r.st.Base.Term, uint64(len(r.baseConfig)))
		s = append(s, r.baseConfig...)
		s = appendUvarints(s, r.persisted.Term, r.persisted.Vote, r.persisted.Commit, r.st.HardPos.Segment, uint64(r.st.HardPos.Offset), uint64(len(r.st.Refs)))
		before := log.Pos{}
		for i := range r.st.Refs {
			e := &r.st.Refs[i]
			if e.Pos.IsZero() {
				return nil
			}
			if s = binary.AppendUvarint(s, uint64(e.Type)); e.Pos == before {
				s = binary.AppendUvarint(s, 0)
			} else {
				s = appendUvarints(s, e.Pos.Segment, uint64(e.Pos.Offset))
			}
			before = e.Pos
			s = appendUvarints(s, e.Term, uint64(e.Offset), uint64(e.Size))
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
