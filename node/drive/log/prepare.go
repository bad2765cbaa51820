package log

import (
	"errors"
	"fmt"
	"os"

	"holdfast/internal/vfs"
)

// zeroSyncBytes is the number of bytes written between syncs while a new segment is filled with
// zeros. It is kept small because an fdatasync of another file may have to wait for the same commit
// of the file system's journal.
const zeroSyncBytes = 1 << 20

// zeroWriteBytes is the size of each write while a new segment is filled with zeros. It is kept
// small because large writes make later writes slower. On ext4 since Linux 6.16, the page cache
// allocates folios (groups of pages) as large as the write, and writing to a larger folio takes
// more CPU time. In measurements, writing and syncing 8 KiB cost 40% more after 1 MiB writes.
const zeroWriteBytes = 64 << 10

// largeBatchBytes is the mean batch size from which new segments are preallocated. Zeros double the
// bytes written, to save a journal commit in each fdatasync. That pays off only for small batches.
const largeBatchBytes = 64 << 10

// batchStats counts the batches that were written since the last segment was prepared.
type batchStats struct{ count, bytes int64 }

func (s batchStats) areLarge() bool { return s.count > 0 && s.bytes/s.count >= largeBatchBytes }

// preparedSegment is a segment that is ready for use, or the error from preparing it.
type preparedSegment struct {
	id   uint64
	size int64
	file vfs.File
	err  error
}

// nextSegmentSize returns the size of the segment that follows one of prevSize bytes.
func (l *Log) nextSegmentSize(prevSize int64) int64 {
	if prevSize == 0 {
		return min(firstSegmentBytes, l.cfg.SegmentBytes)
	}
	return min(prevSize*segmentGrowth, l.cfg.SegmentBytes)
}

// prepareSegment creates a segment in the background and sends the result to l.next. Only one
// segment may be in preparation at a time.
func (l *Log) prepareSegment(id uint64, size int64) {
	// A segment that will be reused needs its zeros only once.
	reserve := l.cfg.Preallocate || l.cfg.Spares == 0 && l.w.recent.areLarge()
	l.w.recent = batchStats{}
	go func() {
		p := preparedSegment{id: id, size: size}
		p.err = vfs.RetryOpen(func() (err error) { // safe to retry, because the segment holds no records yet
			if p.file, err = l.files.reuseSpare(id, size); p.file == nil && err == nil {
				p.file, err = l.createZeroedSegment(id, size, reserve)
			}
			return err
		})
		l.next <- p
	}()
}

// createZeroedSegment creates a segment that reads as zeros. If reserve is true, it writes no zeros
// unless the file system cannot reserve space.
func (l *Log) createZeroedSegment(id uint64, size int64, reserve bool) (vfs.File, error) {
	path := l.files.path(id)
	f, err := l.cfg.FS.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("log: create segment %d: %w", id, err)
	}
	err = errors.ErrUnsupported
	if reserve {
		err = preallocate(f, size)
	}
	if err != nil && !vfs.IsFull(err) { // FUSE and seccomp filters reject fallocate with various errors
		err = fillWithZeros(f, size)
	}
	if err == nil {
		err = l.cfg.FS.SyncDir(l.cfg.Dir)
	}
	if err != nil {
		f.Close()
		_ = l.cfg.FS.Remove(path) // it holds no records
		return nil, fmt.Errorf("log: zero-fill segment %d: %w", id, err)
	}
	return f, nil
}

// preallocate durably extends an empty file to size bytes of reserved space, which read as zeros.
func preallocate(f vfs.File, size int64) error {
	if err := f.Allocate(0, size); err != nil {
		return err
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// fillWithZeros durably writes size zeros to an empty file.
func fillWithZeros(f vfs.File, size int64) (err error) {
	zeros := make([]byte, min(size, zeroWriteBytes))
	for off := int64(0); off < size && err == nil; off += zeroWriteBytes {
		_, err = f.WriteAt(zeros[:min(size-off, zeroWriteBytes)], off)
		if end := off + zeroWriteBytes; err == nil && (end%zeroSyncBytes == 0 || end >= size) {
			err = f.Sync()
		}
	}
	return err
}
