package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/buffer"
	"holdfast/internal/vfs"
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

	done, total int64 // size of the replayed segments, and of all segments to replay
}

// recover lists the segments, replays the records from startPos onward, and positions the writer
// after the last record.
func (l *Log) recover(startPos Pos, replay func(Pos, uint8, []byte) error) error {
	r := &recovery{Log: l, from: startPos, replay: replay}
	if err := r.listCurrentSegments(); err != nil {
		return err
	}
	start, err := r.firstSegmentIndex()
	if err != nil {
		return err
	}
	if r.cfg.Overlap > 0 && start < len(r.ids) {
		start, r.from = max(0, start-r.cfg.Overlap), Pos{}
	}
	for _, s := range r.files.list()[start:] {
		r.total += s.Bytes
	}
	if r.cfg.Overlap > 0 {
		r.done, r.total = r.Bytes()-r.total, r.Bytes()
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
	if err := r.reportProgress(0); err != nil {
		return err
	}
	return r.ensureAppendsAfter(startPos)
}

// reportProgress reports that the replay has reached the given offset in the current segment.
func (r *recovery) reportProgress(off int64) error {
	if r.cfg.OnProgress == nil {
		return nil
	}
	return r.cfg.OnProgress(r.done+off, r.total)
}

// ensureAppendsAfter ensures that new records are written after pos, the last position that the
// caller has seen. The log may end before pos if its last records were lost. In that case, the
// writer starts a new segment.
func (r *recovery) ensureAppendsAfter(pos Pos) error {
	w := &r.w
	if w.seg == nil || pos.IsZero() {
		return nil
	}
	end := Pos{w.seg.id, w.pos}
	if pos.Less(end) {
		return nil
	}
	r.cfg.Logger.Error("log is truncated; the most recent records are missing", "dir", r.cfg.Dir, "found", end.String(), "seen", pos.String())
	w.sealed, w.prevEnd = true, pos
	r.files.update(w.seg, w.pos, true)
	if r.cfg.Salvage != nil {
		return r.cfg.Salvage(end, Pos{pos.Segment, pos.Offset + headerLen}, fmt.Errorf("%w: the log ends at %s", ErrCorrupt, end))
	}
	return nil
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
	} else if !errors.Is(err, ErrCorrupt) && !isBadPage(err) {
		return false, err
	}
	used, err := s.findWitness(0)
	if isBadPage(err) {
		// Without gaps, a segment is used only after its predecessor has received an end record.
		return !r.cfg.AllowGaps && r.lacksEndRecord(id-1), nil
	}
	return !used, err
}

// lacksEndRecord reports whether a segment is fully readable and has no end record.
func (r *recovery) lacksEndRecord(id uint64) bool {
	s, done, err := r.openScanner(id)
	if err != nil {
		return false
	}
	defer done()
	at, err := s.findHeader(0, s.size, func(h header) bool { return h.form == formEnd })
	return err == nil && at < 0 && len(s.bad) == 0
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
	defer func() { r.done += s.size }()
	var reached int64
	s.onRead = func(off int64) error {
		reached = max(reached, off)
		return r.reportProgress(reached)
	}
	if isLast { // after a failed fdatasync, the cache may hold records that the disk does not
		if err := vfs.DropCache(r.files.path(id)); err != nil {
			return fmt.Errorf("log: drop the cache of segment %d: %w", id, err)
		}
	}
	for off := int64(0); ; {
		h, payload, err := s.readRecord(off)
		if err == nil {
			err = r.checkSequence(h, payload, Pos{id, off})
		}
		switch {
		case err != nil && !errors.Is(err, ErrCorrupt) && (!isBadPage(err) || r.cfg.Salvage == nil):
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
				return r.resumeAfterBatch(s, off, true)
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

// handleInvalidRecord determines whether an invalid or unreadable record indicates the end of the
// log, an incomplete write, or damage. It returns the offset at which to continue, or -1 if the
// segment has no more records.
func (r *recovery) handleInvalidRecord(s *scanner, off int64, h header, inLastSegment bool, cause error) (int64, error) {
	if inLastSegment && !isBadPage(cause) {
		switch wasSynced, err := s.findWitness(off); {
		case isBadPage(err):
			cause = err
		case err != nil:
			return 0, err
		case !wasSynced:
			return -1, r.truncateTail(s, off, header{}, inLastSegment)
		}
	}
	if r.cfg.Salvage == nil {
		return 0, cause
	}
	next, err := s.skipRecord(off, h, inLastSegment)
	if err != nil {
		return 0, err
	}
	if err := r.cfg.Salvage(Pos{s.id, off}, Pos{s.id, next}, cmp.Or(s.bad.first(off, next).err, cause)); err != nil {
		return 0, err
	}
	r.chain.known = false
	switch {
	case next < s.size:
		return next, nil
	case inLastSegment:
		return -1, r.sealUnchanged(s)
	}
	return -1, nil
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
	if mark.form == formMark {
		r.chain.sum = mark.prevSum // the last record may have been skipped
		r.positionWriter(s, off, false, true)
		return nil
	}
	return r.resumeAfterBatch(s, off, false)
}

// resumeAfterBatch makes the last batch durable, and positions the writer at its end.
func (r *recovery) resumeAfterBatch(s *scanner, end int64, sealed bool) error {
	if s.bad.first(r.synced, end).err != nil {
		return r.sealUnchanged(s)
	}
	r.positionWriter(s, end, sealed, false)
	return r.rewriteLastBatch(s, end)
}

// sealUnchanged makes the writer start a new segment, because the last records of this segment are
// unreadable and must not be overwritten. It skips a segment number, because the checksum chain
// cannot continue.
func (r *recovery) sealUnchanged(s *scanner) error {
	r.positionWriter(s, s.size, true, false)
	r.w.prevEnd = Pos{Segment: s.id + 1}
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("log: sync segment %d: %w", s.id, err)
	}
	return nil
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
	_, err := r.files.readAt(s.segment, batch, start)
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
