package blob

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/semaphore"
)

// On a hard disk, direct writes have two costs. First, the blocks of concurrent uploads interleave
// on the platter, so reading a file takes one seek per block. Second, every log sync also flushes
// the latest block of each upload, which takes one seek per upload. A Writer therefore reserves
// contiguous space, buffers its blocks in the page cache, and syncs them in long runs.

const (
	// runBytes is the amount of space that a Writer reserves at a time, and the amount of data
	// after which it starts a sync.
	runBytes = 8 << 20
	// maxSyncBytes is the maximum amount of buffered data that may be synced concurrently. A log
	// sync must wait for that data to be written, which takes about 80 ms at 200 MB/s.
	maxSyncBytes = 16 << 20
	// maxSyncWait is the time after which a sync starts regardless of maxSyncBytes, so that syncs
	// that hang do not block other files. A working disk writes all buffered data in less time.
	maxSyncWait = 10 * time.Second
	// maxBufferedWriters is the maximum number of Writers that use the page cache; further Writers
	// use direct I/O. Each one buffers at most about two runs, so this also limits the amount of
	// data that a Commit may have to wait for.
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
// file cannot be opened, the Writer keeps its current file descriptor.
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

// allocate reserves the next run of disk space if the file offset end is past the reserved space.
// It does nothing unless the drive is a hard disk.
func (w *Writer) allocate(end int64) {
	if !w.store.cfg.Rotational || end <= w.allocated {
		return
	}
	n := min(runBytes, Size(w.spec)-w.allocated)
	_ = w.file.file.Allocate(w.allocated, n) // only an optimization; the write reports a full or failed disk
	w.allocated += n
}

// syncIfRunFull records that n more bytes were written. Once the unsynced bytes fill a run, it
// waits for the previous sync to finish and starts the next sync in the background.
func (w *Writer) syncIfRunFull(n int64) error {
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

// awaitSync waits for the background sync, if any, and returns its error. Later calls return the
// same error, because the kernel reports a lost write only once.
func (w *Writer) awaitSync() error {
	if w.syncing == nil {
		return nil
	}
	err := <-w.syncing
	w.syncing <- err
	return err
}

// sync makes the file durable. It first waits until bufferedBytes more bytes can be synced without
// exceeding maxSyncBytes, but no longer than maxSyncWait.
func (w *Writer) sync(bufferedBytes int64) error {
	if n := min(bufferedBytes, maxSyncBytes); n > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), maxSyncWait)
		defer cancel()
		if w.store.writeback.syncBytes.Acquire(ctx, n) == nil {
			defer w.store.writeback.syncBytes.Release(n)
		}
	}
	if err := w.file.file.Sync(); err != nil {
		return &SyncError{fmt.Errorf("blob: sync %d: %w", w.file.number, err)}
	}
	return nil
}

// Sync flushes a blob file to disk. It is used for files that were written but may not have been
// committed.
func (s *Store) Sync(number uint64) error {
	h, err := s.handles.acquire(number)
	if err != nil {
		return err
	}
	defer s.handles.release(h)
	if err := h.file.Sync(); err != nil {
		return &SyncError{fmt.Errorf("blob: sync %d: %w", number, err)}
	}
	return nil
}
