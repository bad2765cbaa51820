package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/zeebo/xxh3"

	"holdfast/internal/vfs"
)

// scanBufferBytes is the number of bytes that a scanner reads at a time.
const scanBufferBytes = 1 << 20

// scanner reads the records of one segment through a buffer.
type scanner struct {
	*segment
	files *segmentSet
	seed  uint64
	size  int64 // offset at which the scan ends

	lookahead vfs.Lookahead
	onRead    func(off int64) error // if set, called before each read; an error ends the scan
	uncached  bool                  // whether reads bypass the page cache
	bad       badRanges

	buf []byte
	off int64 // file offset of buf
}

// openScanner returns a scanner for a whole segment, and a function that releases the segment.
func (l *Log) openScanner(id uint64) (*scanner, func(), error) {
	seg, err := l.files.acquire(id)
	if err != nil {
		return nil, nil, err
	}
	size, err := seg.file.Size()
	if err != nil {
		l.files.release(seg)
		return nil, nil, fmt.Errorf("log: get size of segment %d: %w", id, err)
	}
	return &scanner{segment: seg, files: &l.files, seed: l.seed, size: size}, func() { l.files.release(seg) }, nil
}

// peek returns n bytes at off, or fewer at the end of the file. The result is valid until the next
// call. An unreadable page causes an error only if it overlaps those bytes.
func (s *scanner) peek(off int64, n int) ([]byte, error) {
	n = int(min(int64(n), s.size-off))
	if n <= 0 {
		return nil, nil
	}
	end := off + int64(n)
	if off >= s.off && end <= s.off+int64(len(s.buf)) {
		return s.buf[off-s.off:][:n], nil
	}
	if s.bad.first(off, end).err == nil {
		if err := s.fill(off, end); err != nil {
			return nil, err
		}
	}
	if err := s.bad.first(off, end).err; err != nil {
		return nil, err
	}
	return s.buf[:min(n, len(s.buf))], nil
}

// fill loads at least the range [off, end) into the buffer. It stops early at the end of the file,
// or at an unreadable page, which it adds to s.bad.
func (s *scanner) fill(off, end int64) error {
	if s.onRead != nil {
		if err := s.onRead(off); err != nil {
			return err
		}
	}
	read := s.files.readUncached
	if !s.uncached {
		read, end = s.files.readAt, min(max(end, off+scanBufferBytes), s.size)
		if r := s.bad.first(off, end); r.err != nil {
			end = r.from
		}
		s.lookahead.Prepare(off, end-off)
	}
	if int64(cap(s.buf)) < end-off {
		s.buf = make([]byte, end-off)
	}
	got, err := read(s.segment, s.buf[:end-off], off)
	s.buf, s.off = s.buf[:got], off
	if isBadPage(err) {
		s.bad.add(off+int64(got), err)
	} else if err != io.EOF {
		return err
	}
	return nil
}

// readRecord reads the record at off. If the record is invalid, and still is when it is read again
// from the disk, the error wraps ErrCorrupt. The header is returned whenever it is intact.
func (s *scanner) readRecord(off int64) (header, []byte, error) {
	h, payload, err := s.decodeRecord(off)
	if errors.Is(err, ErrCorrupt) {
		s.buf, s.uncached = s.buf[:0], true
		h, payload, err = s.decodeRecord(off)
		s.uncached = false
		if err == nil {
			_ = vfs.DropCache(s.files.path(s.id)) // on failure, later reads are repeated like this one
		}
	}
	return h, payload, err
}

func (s *scanner) decodeRecord(off int64) (h header, payload []byte, err error) {
	b, err := s.peek(off, headerLen)
	if err != nil {
		return h, nil, err
	}
	p := Pos{s.id, off}
	if h, err = decodeHeader(b, s.seed, p); err != nil {
		return header{}, nil, err
	}
	payload, err = s.peek(off+headerLen, int(h.length))
	if err != nil {
		return h, nil, err
	}
	if len(payload) != int(h.length) || xxh3.Hash(payload) != h.payloadSum {
		return h, nil, fmt.Errorf("%w: payload checksum mismatch at %s", ErrCorrupt, p)
	}
	return h, payload, nil
}

// findHeader returns the offset of the first intact header in [off, limit) for which match returns
// true, or -1 if there is none. It skips unreadable pages.
func (s *scanner) findHeader(off, limit int64, match func(header) bool) (int64, error) {
	var mark [4]byte
	binary.LittleEndian.PutUint32(mark[:], magic)
	for off < limit && off+headerLen <= s.size {
		head, err := s.peek(off, headerLen)
		if isBadPage(err) {
			off = s.bad.first(off, off+headerLen).to
			continue
		}
		if err != nil || len(head) < headerLen {
			return -1, err
		}
		b := s.buf[off-s.off:]
		i := bytes.Index(b, mark[:])
		if i < 0 {
			off += int64(len(b) - len(mark) + 1)
			continue
		}
		at := off + int64(i)
		off = at + 1
		if at >= limit {
			return -1, nil
		}
		if at%recordAlign != 0 {
			continue
		}
		head, err = s.peek(at, headerLen)
		if err != nil && !isBadPage(err) {
			return -1, err
		}
		if h, err := decodeHeader(head, s.seed, Pos{s.id, at}); err == nil && match(h) {
			return at, nil
		}
	}
	return -1, nil
}

// skipRecord returns the offset of the first intact header after the invalid record at off, or
// s.size if there is none. The argument h is the header of the invalid record, if it is intact.
func (s *scanner) skipRecord(off int64, h header, stopAtMark bool) (int64, error) {
	next := off + recordAlign
	if h.sum != 0 {
		next = off + h.size()
	}
	next, err := s.findHeader(next, s.size, func(h header) bool { return h.form != formMark || stopAtMark })
	if next < 0 {
		next = s.size
	}
	return next, err
}

// lastHeaderEnd returns the end of the last intact header in [off, limit), or off if there is none.
func (s *scanner) lastHeaderEnd(off, limit int64) (int64, error) {
	end := off
	for {
		at, err := s.findHeader(end, limit, func(header) bool { return true })
		if err != nil || at < 0 {
			return end, err
		}
		end = at + headerLen
	}
}
