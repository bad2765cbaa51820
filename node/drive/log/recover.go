package log

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/buffer"
)

// maxTornBytes is the maximum number of bytes that one interrupted write can leave after the last
// acknowledged record.
const maxTornBytes = max(maxBatchBytes, MaxPayload) + 1<<20

// checksumChain holds the checksum that the next record's header must reference. The checksum is
// unknown at the start of a replay and after a corrupt range.
type checksumChain struct {
	sum   uint64
	known bool
}

// recovery holds the state of one Open call.
type recovery struct {
	*Log
	ids    []uint64
	from   Pos
	replay func(Pos, uint8, []byte) error
	chain  checksumChain
	synced int64 // start offset of the batch that contains the last record
}

// recover lists the segments, replays the records from startPos onward, and positions the writer
// after the last record.
func (l *Log) recover(startPos Pos, replay func(Pos, uint8, []byte) error) error {
	r := &recovery{Log: l, from: startPos, replay: replay}
	if err := r.listSegments(); err != nil {
		return err
	}
	start, err := r.firstSegmentIndex()
	if err != nil {
		return err
	}
	for i := start; i < len(r.ids); i++ {
		if i > 0 && r.ids[i] != r.ids[i-1]+1 {
			if !r.cfg.AllowGaps {
				return fmt.Errorf("%w: missing segment between segments %d and %d", ErrCorrupt, r.ids[i-1], r.ids[i])
			}
			r.chain.known = false
		}
		if err := r.replaySegment(r.ids[i], i == len(r.ids)-1); err != nil {
			return err
		}
	}
	r.ensureAppendsAfter(startPos)
	return nil
}

// ensureAppendsAfter ensures that new records are written after pos, the last position that the
// caller has seen. The log may end before pos if its last records were lost. In that case, the
// writer starts a new segment.
func (r *recovery) ensureAppendsAfter(pos Pos) {
	w := &r.w
	if w.seg == nil || pos.IsZero() {
		return
	}
	end := Pos{w.seg.id, w.pos}
	if pos.Less(end) {
		return
	}
	r.cfg.Logger.Error("log is truncated; the most recent records are missing", "dir", r.cfg.Dir, "found", end.String(), "seen", pos.String())
	w.sealed, w.prevEnd = true, pos
	r.files.update(w.seg, w.pos, true)
	if r.cfg.Salvage != nil {
		r.cfg.Salvage(end, Pos{pos.Segment, pos.Offset + headerLen}, fmt.Errorf("%w: the log ends at %s", ErrCorrupt, end))
	}
}

// listSegments finds the segment files. It deletes any segments at the end of the log that were
// created in advance but never used.
func (r *recovery) listSegments() error {
	names, err := r.cfg.FS.ReadDir(r.cfg.Dir)
	if err != nil {
		return fmt.Errorf("log: list %s: %w", r.cfg.Dir, err)
	}
	for _, e := range names {
		id, ok := parseSegmentName(e.Name())
		if !ok && !isSpare(e.Name()) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return fmt.Errorf("log: stat %s: %w", e.Name(), err)
		}
		if ok {
			r.ids = append(r.ids, id)
			r.files.add(id, nil, info.Size(), true)
		} else if err := r.files.adoptSpare(e.Name(), info.Size()); err != nil {
			return err
		}
	}
	slices.Sort(r.ids)
	for len(r.ids) > 0 {
		last := r.ids[len(r.ids)-1]
		unused, err := r.isUnused(last)
		if err != nil {
			return err
		}
		if !unused {
			break
		}
		if err := r.files.deleteUnused(last); err != nil {
			return err
		}
		r.ids = r.ids[:len(r.ids)-1]
	}
	return nil
}

// isUnused reports whether a segment never held an acknowledged record. A segment is unused if its
// head record is missing and none of its other records proves that the head was written.
func (r *recovery) isUnused(id uint64) (bool, error) {
	s, done, err := r.openScanner(id)
	if err != nil {
		return false, err
	}
	defer done()
	if _, _, err := s.readRecord(0); err == nil {
		return false, nil
	} else if !errors.Is(err, ErrCorrupt) {
		return false, err
	}
	at, err := s.findHeader(0, s.size, func(h header) bool { return h.synced > 0 })
	return at < 0, err
}

func (r *recovery) openScanner(id uint64) (*scanner, func(), error) {
	seg, err := r.files.acquire(id)
	if err != nil {
		return nil, nil, err
	}
	size, err := seg.file.Size()
	if err != nil {
		r.files.release(seg)
		return nil, nil, fmt.Errorf("log: get size of segment %d: %w", id, err)
	}
	return &scanner{file: seg.file, seed: r.seed, id: id, size: size}, func() { r.files.release(seg) }, nil
}

// firstSegmentIndex returns the index in r.ids of the segment where the replay starts.
func (r *recovery) firstSegmentIndex() (int, error) {
	i, found := slices.BinarySearch(r.ids, r.from.Segment)
	if r.from.IsZero() || found {
		return i, nil
	}
	// The caller has seen records from a segment that no longer exists.
	if !r.cfg.AllowGaps {
		return 0, fmt.Errorf("%w: segment %d is missing", ErrCorrupt, r.from.Segment)
	}
	if i == len(r.ids) { // new records must come after those that the caller has seen
		r.w.prevEnd = r.from
	}
	return i, nil
}

// replaySegment verifies and replays one segment. If it is the last segment, the writer is
// positioned at its end.
func (r *recovery) replaySegment(id uint64, isLast bool) error {
	s, done, err := r.openScanner(id)
	if err != nil {
		return err
	}
	defer done()
	for off := int64(0); ; {
		h, payload, err := s.readRecord(off)
		if err == nil {
			err = r.checkSequence(h, payload, Pos{id, off})
		}
		switch {
		case err != nil && !errors.Is(err, ErrCorrupt):
			return err
		case err != nil:
			next, err := r.handleInvalidRecord(s, off, h, isLast, err)
			if err != nil || next < 0 {
				return err
			}
			off = next
			continue
		case h.form == formMark:
			return r.truncateTail(s, off, h, isLast)
		case h.form == formData && !(Pos{id, off}).Less(r.from):
			err = r.replay(Pos{id, off}, h.kind, payload)
			buffer.Poison(payload)
			if err != nil {
				return err
			}
		}
		r.chain, r.synced = checksumChain{h.sum, true}, int64(h.synced)
		off += h.size()
		if h.form == formEnd {
			if isLast {
				r.positionWriter(s, off, true, false)
				return r.rewriteLastBatch(s, off)
			}
			return nil
		}
	}
}

// checkSequence verifies that an intact record is the successor of the previous record. It also
// verifies that a head record appears only at the start of a segment.
func (r *recovery) checkSequence(h header, payload []byte, p Pos) error {
	if r.chain.known && h.prevSum != r.chain.sum {
		return fmt.Errorf("%w: checksum chain broken at %s", ErrCorrupt, p)
	}
	if (h.form == formHead) != (p.Offset == 0) {
		return fmt.Errorf("%w: missing or misplaced segment head record at %s", ErrCorrupt, p)
	}
	if h.form != formHead {
		return nil
	}
	_, err := decodeHeadInfo(payload)
	return err
}

// handleInvalidRecord determines whether an invalid record indicates the end of the log, an
// incomplete write, or corruption. It returns the offset at which to continue, or -1 if the segment
// has no more records.
func (r *recovery) handleInvalidRecord(s *scanner, off int64, h header, inLastSegment bool, cause error) (int64, error) {
	if inLastSegment {
		witness, err := s.findHeader(off, s.size, func(h header) bool { return int64(h.synced) > off })
		if err != nil {
			return 0, err
		}
		if witness < 0 {
			return -1, r.truncateTail(s, off, header{}, inLastSegment)
		}
	}
	next := off + recordAlign
	if h.sum != 0 { // the header is intact, so skip its payload
		next = off + h.size()
	}
	next, err := s.findHeader(next, s.size, func(h header) bool { return h.form != formMark || inLastSegment })
	if err != nil {
		return 0, err
	}
	to := Pos{s.id, next}
	if next < 0 {
		to.Offset = s.size
	}
	if r.cfg.Salvage == nil {
		return 0, cause
	}
	r.cfg.Salvage(Pos{s.id, off}, to, cause)
	r.chain.known = false
	if next < 0 && inLastSegment {
		return 0, fmt.Errorf("log: no valid record after the corrupt range in segment %d: %w", s.id, cause)
	}
	return next, nil
}

// truncateTail ends the log at off. It zeroes any headers left by an unacknowledged batch, so that
// they cannot later be mistaken for new records. Other leftover bytes, such as partial records or
// the contents of a reused segment, are harmless.
func (r *recovery) truncateTail(s *scanner, off int64, mark header, inLastSegment bool) error {
	if !inLastSegment {
		_, err := r.handleInvalidRecord(s, off, header{}, inLastSegment, fmt.Errorf("%w: segment %d ends prematurely at offset %d", ErrCorrupt, s.id, off))
		return err
	}
	keep := off
	if mark.form == formMark {
		keep += headerLen
	}
	end, err := s.lastHeaderEnd(keep, keep+maxTornBytes)
	if err != nil {
		return err
	}
	if end > keep {
		r.cfg.Logger.Warn("discarded a torn write at the end of the log", "dir", r.cfg.Dir, "segment", s.id, "offset", off, "bytes", end-keep)
		if err := zeroRange(s, keep, end); err != nil {
			return err
		}
	}
	r.positionWriter(s, off, false, mark.form == formMark)
	if mark.form == formMark {
		return nil
	}
	return r.rewriteLastBatch(s, off)
}

// rewriteLastBatch rewrites and syncs the batch that ends at the given offset. A batch that is not
// followed by a mark record may exist only in the page cache. Syncing it is not enough, because
// after a failed fdatasync Linux treats the pages as clean even though they were not written.
func (r *recovery) rewriteLastBatch(s *scanner, end int64) error {
	if r.synced >= end {
		return nil
	}
	batch := make([]byte, min(end-r.synced, maxTornBytes))
	start := end - int64(len(batch))
	_, err := s.file.ReadAt(batch, start)
	if err == nil {
		_, err = s.file.WriteAt(batch, start)
	}
	if err == nil {
		err = s.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("log: rewriting the last batch of segment %d: %w", s.id, err)
	}
	return nil
}

func zeroRange(s *scanner, start, end int64) error {
	zeros := make([]byte, min(scanBufferBytes, end-start))
	for off := start; off < end; off += scanBufferBytes {
		if _, err := s.file.WriteAt(zeros[:min(scanBufferBytes, end-off)], off); err != nil {
			return fmt.Errorf("log: zeroing the torn tail of segment %d: %w", s.id, err)
		}
	}
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("log: syncing the zeroed tail of segment %d: %w", s.id, err)
	}
	return nil
}

// positionWriter sets the writer to continue at offset off in the last segment.
func (r *recovery) positionWriter(s *scanner, off int64, sealed, marked bool) {
	seg, err := r.files.acquire(s.id)
	if err != nil { // cannot happen, because the scanner has the segment pinned
		panic(err)
	}
	w := &r.w
	w.seg, w.size, w.pos = seg, s.size, off
	w.prevSum, w.sealed, w.marked = r.chain.sum, sealed, marked
	r.files.update(seg, off, sealed)
}
