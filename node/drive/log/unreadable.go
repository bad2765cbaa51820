package log

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"holdfast/internal/vfs"
)

// readAt is like ReadAt on the segment's file. If that fails, it reads the remaining bytes from the
// disk, so that a bad sector affects only its own page.
func (ss *segmentSet) readAt(s *segment, p []byte, off int64) (int, error) {
	n, err := s.file.ReadAt(p, off)
	if err == nil || err == io.EOF {
		return n, err
	}
	more, err := ss.readUncached(s, p[n:], off+int64(n))
	return n + more, err
}

// readUncached is like readAt, but bypasses the page cache.
func (ss *segmentSet) readUncached(s *segment, p []byte, off int64) (int, error) {
	n, err := vfs.ReadUncached(ss.fs, ss.path(s.id), p, off)
	switch {
	case err == nil || err == io.EOF:
		return n, err
	case errors.Is(err, fs.ErrNotExist):
		return n, fmt.Errorf("%w: %d", ErrNoSegment, s.id)
	case errors.Is(err, vfs.ErrUnreadable):
		return n, fmt.Errorf("log: %w", err)
	}
	return n, fmt.Errorf("log: read segment %d: %w: %w", s.id, vfs.ErrUnreadable, err)
}

// isBadPage reports whether err is a failed read of one page, after which a scan can continue.
func isBadPage(err error) bool {
	_, ok := errors.AsType[*vfs.ReadError](err)
	return ok
}

// badRange is a range [from, to) of a segment that could not be read.
type badRange struct {
	from, to int64
	err      error
}

// badRanges lists the unreadable ranges that a scanner has found. The scanner does not read them
// again, because a disk can take seconds to fail a read.
type badRanges []badRange

// add records that the page that contains off is unreadable. If the page follows a known range,
// that range is doubled instead, so that crossing a large damaged area takes few reads.
func (b *badRanges) add(off int64, err error) {
	off -= off % pageBytes
	if i := slices.IndexFunc(*b, func(r badRange) bool { return r.to == off }); i >= 0 {
		(*b)[i].to += off - (*b)[i].from
		return
	}
	*b = append(*b, badRange{off, off + pageBytes, err})
}

// first returns the first range that overlaps [from, to). Its err is nil if there is none.
func (b badRanges) first(from, to int64) (found badRange) {
	for _, r := range b {
		if r.from < to && from < r.to && (found.err == nil || r.from < found.from) {
			found = r
		}
	}
	return found
}

// maxIgnoredBytes is the size of the largest unreadable range that is ignored in the unused part of
// a segment. A larger range suggests an outage, which could hide any number of records.
const maxIgnoredBytes = 4 * pageBytes

// findWitness reports whether a later record proves that the invalid record at off had been synced.
// If it finds no such record, but an unreadable range may hide one, it returns the read error.
func (s *scanner) findWitness(off int64) (bool, error) {
	head, err := s.peek(off, headerLen)
	if err != nil && !isBadPage(err) {
		return false, err
	}
	// Every batch is followed by zeros, until the next batch or a mark overwrites them.
	neverWritten := err == nil && !slices.ContainsFunc(head, func(b byte) bool { return b != 0 })
	at, err := s.findHeader(off, s.size, func(h header) bool { return int64(h.synced) > off })
	if err != nil || at >= 0 {
		return at >= 0, err
	}
	for _, r := range s.bad {
		if off < r.to && r.from < off+maxTornBytes && (!neverWritten || r.to-r.from > maxIgnoredBytes) {
			return false, r.err
		}
	}
	return false, nil
}
