package log

import (
	"errors"
	"fmt"
	"io"

	"github.com/zeebo/xxh3"

	"holdfast/internal/buffer"
	"holdfast/internal/vfs"
)

// SegmentInfo describes a segment. Bytes is the total size of its records. For a segment that was
// already sealed when the log was opened, Bytes is the file size, which may be larger by up to one
// record.
type SegmentInfo struct {
	ID     uint64
	Bytes  int64
	Sealed bool
}

// Segments returns the log's segments in ascending order. It blocks reads for a time that is
// proportional to their number, so routine work on a large log must use SegmentFrom instead.
func (l *Log) Segments() []SegmentInfo { return l.files.list() }

// SegmentFrom returns the first segment whose number is at least id, and reports whether there is one.
func (l *Log) SegmentFrom(id uint64) (SegmentInfo, bool) {
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	if s := l.files.findFrom(id); s != nil {
		return s.info(), true
	}
	return SegmentInfo{}, false
}

// End returns the position after the last durable record, or the zero Pos if the log has no segments.
func (l *Log) End() Pos {
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	if s, ok := l.files.byID.Max(); ok {
		return Pos{s.id, s.end}
	}
	return Pos{}
}

// Bytes returns the size of the log. It never blocks.
func (l *Log) Bytes() int64 { return l.files.bytes.Load() }

// Read reads and verifies the record at p. The payload is stored in dst if it has enough capacity.
func (l *Log) Read(p Pos, dst []byte) (kind uint8, payload []byte, err error) {
	s, err := l.files.acquire(p.Segment)
	if err != nil {
		return 0, nil, err
	}
	defer l.files.release(s)
	kind, payload, err = l.readData(l.files.readAt, s, p, dst)
	if errors.Is(err, ErrCorrupt) {
		return l.readData(l.files.readUncached, s, p, dst)
	}
	return kind, payload, err
}

// readFunc is segmentSet.readAt or segmentSet.readUncached.
type readFunc func(s *segment, p []byte, off int64) (int, error)

func (l *Log) readData(read readFunc, s *segment, p Pos, dst []byte) (kind uint8, payload []byte, err error) {
	var head [headerLen]byte
	if err := readFull(read, s, head[:], p.Offset); err != nil {
		return 0, nil, err
	}
	h, err := decodeHeader(head[:], l.seed, p)
	if err != nil {
		return 0, nil, err
	}
	if h.form != formData {
		return 0, nil, fmt.Errorf("%w: no data record at %s", ErrCorrupt, p)
	}
	if cap(dst) < int(h.length) {
		dst = make([]byte, h.length)
	}
	dst = dst[:h.length]
	if err := readFull(read, s, dst, p.Offset+headerLen); err != nil {
		return 0, nil, err
	}
	buffer.RaceRead(dst)
	if xxh3.Hash(dst) != h.payloadSum {
		return 0, nil, fmt.Errorf("%w: payload checksum mismatch at %s", ErrCorrupt, p)
	}
	return h.kind, dst, nil
}

// ReadPart fills bufs from the payload of the record at p, starting at offset off within the
// payload. It does not verify checksums, so use it only for payloads that contain their own
// checksums.
func (l *Log) ReadPart(p Pos, off int64, bufs ...[]byte) error {
	s, err := l.files.acquire(p.Segment)
	if err != nil {
		return err
	}
	defer l.files.release(s)
	off += p.Offset + headerLen
	if _, err := s.file.ReadVec(bufs, off); err == nil {
		return nil
	}
	for _, b := range bufs { // the bad sector may belong to a neighboring record
		if err := readFull(l.files.readUncached, s, b, off); err != nil {
			return err
		}
		off += int64(len(b))
	}
	return nil
}

// ReadAhead starts loading n bytes of the record at p into the page cache, beginning at offset off
// within the payload. A later read of those bytes does not trigger the kernel's own read-ahead,
// which would also load the following records.
func (l *Log) ReadAhead(p Pos, off, n int64) {
	s, err := l.files.acquire(p.Segment)
	if err != nil {
		return // the read that follows reports the error
	}
	defer l.files.release(s)
	s.file.ReadAhead(p.Offset+headerLen+off, n)
}

func readFull(read readFunc, s *segment, dst []byte, off int64) error {
	n, err := read(s, dst, off)
	if n == len(dst) {
		return nil
	}
	if err == io.EOF {
		return fmt.Errorf("%w: segment %d is truncated at offset %d", ErrCorrupt, s.id, off+int64(n))
	}
	return err
}

// RemoveBefore durably deletes the sealed segments whose numbers are lower than the given one.
func (l *Log) RemoveBefore(segment uint64) error {
	defer l.recordFirst()
	return l.remove(0, segment)
}

// Remove durably deletes one sealed segment. It requires Config.AllowGaps.
func (l *Log) Remove(segment uint64) error {
	return l.remove(segment, segment+1)
}

// remove deletes the sealed segments whose numbers are in [from, to), oldest first. It syncs
// the directory after each deletion. Without these syncs, a power failure could restore a segment
// but not its successor, which would look like corruption.
func (l *Log) remove(from, to uint64) error {
	for {
		removed, err := l.files.removeFirst(from, to)
		if err != nil || !removed {
			return err
		}
		if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
			return l.fail(fmt.Errorf("log: sync %s: %w", l.cfg.Dir, err))
		}
	}
}

// ScanRange calls visit, in order, for each intact record of one segment that starts at or after
// from and ends at or before the offset end. The payload is valid only during the call. It skips
// corrupt records, and calls onUnreadable for each range that it cannot read.
//
// The segment need not be sealed if end is at most its SegmentInfo.Bytes. The pacer may be nil.
func (l *Log) ScanRange(from Pos, end int64, pace vfs.Pacer, onUnreadable SkipFunc, visit func(p Pos, kind uint8, payload []byte) error) error {
	s, done, err := l.openScanner(from.Segment)
	if err != nil {
		return err
	}
	defer done()
	s.size = min(s.size, end)
	s.lookahead = vfs.Lookahead{File: s.file, End: s.size, Pace: pace}
	for off := from.Offset; off < s.size; {
		h, payload, err := s.readRecord(off)
		next := off + h.size()
		switch {
		case err == nil && h.form == formData:
			err = visit(Pos{s.id, off}, h.kind, payload)
			buffer.Poison(payload)
		case err == nil && h.form == formEnd:
			return nil
		case errors.Is(err, ErrCorrupt) || isBadPage(err):
			next, err = s.skipRecord(off, h, false)
			if cause := s.bad.first(off, next).err; err == nil && cause != nil {
				err = onUnreadable(Pos{s.id, off}, Pos{s.id, next}, cause)
			}
		}
		if err != nil {
			return err
		}
		off = next
	}
	return nil
}
