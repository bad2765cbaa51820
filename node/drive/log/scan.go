package log

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/zeebo/xxh3"

	"holdfast/internal/vfs"
)

// scanBufferBytes is the number of bytes that a scanner reads at a time.
const scanBufferBytes = 1 << 20

// scanner reads the records of one segment through a buffer.
type scanner struct {
	file vfs.File
	seed uint64
	id   uint64
	size int64 // file size

	lookahead vfs.Lookahead

	buf []byte
	off int64 // file offset of buf
}

// peek returns n bytes at off, or fewer at the end of the file. The result is valid until the next
// call.
func (s *scanner) peek(off int64, n int) ([]byte, error) {
	n = int(min(int64(n), s.size-off))
	if n <= 0 {
		return nil, nil
	}
	if off >= s.off && off+int64(n) <= s.off+int64(len(s.buf)) {
		return s.buf[off-s.off:][:n], nil
	}
	want := int(min(int64(max(n, scanBufferBytes)), s.size-off))
	if cap(s.buf) < want {
		s.buf = make([]byte, want)
	}
	s.buf = s.buf[:want]
	s.off = off
	s.lookahead.Prepare(off, int64(want))
	got, err := s.file.ReadAt(s.buf, off)
	s.buf = s.buf[:got]
	if err != nil && err != io.EOF {
		return nil, fmt.Errorf("log: read segment %d: %w", s.id, err)
	}
	return s.buf[:min(n, got)], nil
}

// readRecord reads the record at off. If the record is corrupt, it returns an error that wraps
// ErrCorrupt. It still returns the header if the header is intact.
func (s *scanner) readRecord(off int64) (h header, payload []byte, err error) {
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
// true, or -1 if there is none.
func (s *scanner) findHeader(off, limit int64, match func(header) bool) (int64, error) {
	var mark [4]byte
	binary.LittleEndian.PutUint32(mark[:], magic)
	for off < limit && off+headerLen <= s.size {
		b, err := s.peek(off, scanBufferBytes)
		if err != nil {
			return -1, err
		}
		i := bytes.Index(b, mark[:])
		if i < 0 {
			if len(b) < scanBufferBytes { // the end of the file
				return -1, nil
			}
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
		head, err := s.peek(at, headerLen)
		if err != nil {
			return -1, err
		}
		if h, err := decodeHeader(head, s.seed, Pos{s.id, at}); err == nil && match(h) {
			return at, nil
		}
	}
	return -1, nil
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
