package blob

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sync/semaphore"
)

// On a hard disk, direct writes have two costs. The blocks of concurrent uploads interleave on the
// platter, so that reading a file takes a seek per block. And every sync of a log also flushes the
// latest block of each upload, with a seek for each. A Writer therefore reserves contiguous space,
// collects its blocks in the page cache, and syncs them in long runs.

const (
	// runBytes is the amount of space that a Writer reserves at a time, and the amount of data
	// after which it starts a sync.
	runBytes = 8 << 20
	// maxSyncBytes limits the buffered data that is being synced at any time. A sync of a log waits
	// for that data, which takes about 80 ms at 200 MB/s.
	maxSyncBytes = 16 << 20
	// maxBufferedWriters limits the data that a Commit may have to wait for, because each buffered
	// Writer holds about two runs at most. Further Writers use direct I/O.
	maxBufferedWriters = 16
)

// writeback holds the limits that the buffered Writers of a Store share.
type writeback struct {
	writers, syncBytes *semaphore.Weighted
}

func (wb *writeback) init() {
	wb.writers, wb.syncBytes = semaphore.NewWeighted(maxBufferedWriters), semaphore.NewWeighted(maxSyncBytes)
}

// tryBuffering reopens the file without direct I/O. If there are too many buffered Writers or the
// file cannot be opened, the Writer keeps its present descriptor.
func (w *Writer) tryBuffering() {
	s := w.store
	if w.buffered = s.writeback.writers.TryAcquire(1); !w.buffered {
		return
	}
	file, err := s.cfg.FS.OpenFile(s.path(w.file.number), os.O_RDWR, 0)
	if err != nil {
		w.stopBuffering()
		return
	}
	w.file.file.Close()
	w.file.file = file
}

func (w *Writer) stopBuffering() {
	if w.buffered {
		w.buffered = false
		w.store.writeback.writers.Release(1)
	}
}

// allocate reserves the next run of disk space on a hard disk, if the file is about to grow to end
// bytes and that exceeds the reserved space.
func (w *Writer) allocate(end int64) {
	if !w.store.cfg.Rotational || end <= w.allocated {
		return
	}
	n := min(runBytes, Size(w.spec)-w.allocated)
	_ = w.file.file.Allocate(w.allocated, n) // only an optimization; the write reports a full or failed disk
	w.allocated += n
}

// syncFullRun records that n more bytes were written. Once they add up to a run, it waits for the
// sync of the previous run and starts the next sync in the background.
func (w *Writer) syncFullRun(n int64) error {
	if !w.buffered {
		return nil
	}
	if w.unsynced += n; w.unsynced < runBytes || w.next == w.spec.Blocks() {
		return nil
	}
	if err := w.awaitSync(); err != nil {
		return err
	}
	run, result := w.unsynced, make(chan error, 1)
	w.unsynced, w.syncing = 0, result
	go func() { result <- w.sync(run) }()
	return nil
}

// awaitSync returns the result of the background sync, if there is one. A failure is permanent,
// because the kernel reports a lost write only once.
func (w *Writer) awaitSync() error {
	if w.syncing == nil {
		return nil
	}
	err := <-w.syncing
	w.syncing <- err
	return err
}

// sync makes the file durable, once the disk has capacity for its bufferedBytes.
func (w *Writer) sync(bufferedBytes int64) error {
	if n := min(bufferedBytes, maxSyncBytes); n > 0 {
		// Like the system call, the wait cannot be canceled. It lasts only as long as other syncs.
		_ = w.store.writeback.syncBytes.Acquire(context.Background(), n)
		defer w.store.writeback.syncBytes.Release(n)
	}
	if err := w.file.file.Sync(); err != nil {
		return &SyncError{fmt.Errorf("blob: sync %d: %w", w.file.number, err)}
	}
	return nil
}

// Sync makes a blob file durable that was written but possibly never committed.
func (s *Store) Sync(number uint64) error {
	h, err := s.acquire(number)
	if err != nil {
		return err
	}
	defer s.handles.release(h)
	if err := h.file.Sync(); err != nil {
		return &SyncError{fmt.Errorf("blob: sync %d: %w", number, err)}
	}
	return nil
}
