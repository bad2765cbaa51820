package drive

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/zeebo/xxh3"

	"holdfast/node/drive/log"
)

// shutdownMarker is the state that a clean shutdown passes to the next Open. It is only an
// optimization, since all of it can be recomputed. Version 0.1.0 writes an empty marker and removes
// any marker when it opens a drive, so a downgrade cannot leave a stale one.
//
//	magic "HFR1" | flags u8: 1 = orphaned blob files may exist
//	| end of the Raft log: segment u64, offset u64, checksum u64
//	| the replicas' summary of that log | xxh3-64 of all preceding bytes          little endian
type shutdownMarker struct {
	sweepPending bool // whether orphaned blob files may exist
	raftEnd      log.Tail
	raftSummary  []byte // nil if the Raft log must be replayed
}

const (
	markerMagic      = "HFR1"
	markerHeaderLen  = len(markerMagic) + 1 + 3*8
	flagSweepPending = 1
	maxSummaryBytes  = 64 << 20 // for a larger summary, replaying the log is not much slower
)

func (m shutdownMarker) encode() []byte {
	if !m.sweepPending && m.raftSummary == nil {
		return nil
	}
	b := append(make([]byte, 0, markerHeaderLen+len(m.raftSummary)+8), markerMagic...)
	if m.sweepPending {
		b = append(b, flagSweepPending)
	} else {
		b = append(b, 0)
	}
	b = binary.LittleEndian.AppendUint64(b, m.raftEnd.At.Segment)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.raftEnd.At.Offset))
	b = binary.LittleEndian.AppendUint64(b, m.raftEnd.Sum)
	b = append(b, m.raftSummary...)
	return binary.LittleEndian.AppendUint64(b, xxh3.Hash(b))
}

// decodeShutdownMarker decodes a clean shutdown marker. If b is invalid, it returns a marker that
// forces both an orphan sweep and a replay of the Raft log.
func decodeShutdownMarker(b []byte) shutdownMarker {
	if len(b) == 0 {
		return shutdownMarker{}
	}
	body := b[:max(0, len(b)-8)]
	if len(body) < markerHeaderLen || !bytes.HasPrefix(body, []byte(markerMagic)) || binary.LittleEndian.Uint64(b[len(body):]) != xxh3.Hash(body) {
		return shutdownMarker{sweepPending: true}
	}
	r := shutdownMarker{sweepPending: body[len(markerMagic)]&flagSweepPending != 0}
	if summary := body[markerHeaderLen:]; len(summary) > 0 {
		place := body[len(markerMagic)+1:]
		r.raftSummary = summary
		r.raftEnd = log.Tail{
			At:  log.Pos{Segment: binary.LittleEndian.Uint64(place), Offset: int64(binary.LittleEndian.Uint64(place[8:]))},
			Sum: binary.LittleEndian.Uint64(place[16:]),
		}
	}
	return r
}

// buildShutdownMarker returns the marker to write on a clean shutdown. The drive's components must
// already be closed.
func (d *Drive) buildShutdownMarker() shutdownMarker {
	r := shutdownMarker{sweepPending: d.deferred.sweepPending.Load()}
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	if d.raft == nil || len(d.summary) == 0 || len(d.summary) > maxSummaryBytes || d.raftCorrupt.Load() {
		return r
	}
	if end, ok := d.raft.Tail(); ok {
		r.raftSummary, r.raftEnd = d.summary, end
	}
	return r
}

// SetRaftSummary sets the summary of the Raft log to be saved on a clean shutdown. After the next
// Open, ResumeRaftLog passes the summary back to its caller. The Raft log must already be closed.
func (d *Drive) SetRaftSummary(summary []byte) {
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	d.summary = summary
}

// ResumeRaftLog opens the Raft log without replaying it. It first passes the summary saved by
// SetRaftSummary to acceptSummary. If the last shutdown was not clean, or if acceptSummary returns
// an error, ResumeRaftLog returns nil and the caller must use OpenRaftLog.
func (d *Drive) ResumeRaftLog(acceptSummary func(summary []byte) error) *log.Log {
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	before := d.lastShutdown
	d.lastShutdown = shutdownMarker{}
	if before.raftSummary == nil || d.raft != nil || errors.Is(d.cfg.Suspect, ErrRaftLog) {
		return nil
	}
	err := acceptSummary(before.raftSummary)
	if err == nil {
		d.raft, err = log.Resume(d.raftConfig(), before.raftEnd)
	}
	if err != nil {
		d.log.Warn("raft log summary is invalid; replaying the entire log", "error", err)
		d.raft = nil
		return nil
	}
	d.deferred.raftUnverified.Store(true)
	return d.raft
}
