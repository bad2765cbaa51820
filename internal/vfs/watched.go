package vfs

import (
	"io/fs"
	"sync/atomic"
	"time"

	"holdfast/internal/latency"
)

// maxWatchedCalls is the maximum number of concurrent calls that Watched tracks. Calls beyond this
// limit run untracked.
const maxWatchedCalls = 64

// Watched wraps a file system and tracks the age of its oldest call in progress, in order to detect
// a hung disk. It also measures the latency of reads, writes and syncs.
type Watched struct {
	FS
	start      time.Time
	next       atomic.Uint32
	startTimes [maxWatchedCalls]atomic.Int64 // nanoseconds since start, or 0 for a free slot

	reads, writes, syncs latency.Histogram
}

var _ FS = (*Watched)(nil)

// Watch returns a Watched that wraps inner.
func Watch(inner FS) *Watched { return &Watched{FS: inner, start: time.Now()} }

// OldestCallAge returns how long the oldest unfinished call has been running, or 0 if no call is in
// progress.
func (w *Watched) OldestCallAge() time.Duration {
	now, oldest := w.now(), int64(0)
	for i := range w.startTimes {
		if at := w.startTimes[i].Load(); at != 0 {
			oldest = max(oldest, now-at)
		}
	}
	return time.Duration(oldest)
}

func (w *Watched) now() int64 { return int64(time.Since(w.start)) + 1 }

// trackCall records the start time of a call in a free slot and returns the slot. The caller must
// store 0 in the slot when the call ends.
func (w *Watched) trackCall() *atomic.Int64 {
	now := w.now()
	for range maxWatchedCalls {
		if slot := &w.startTimes[w.next.Add(1)%maxWatchedCalls]; slot.CompareAndSwap(0, now) {
			return slot
		}
	}
	untracked := new(atomic.Int64)
	untracked.Store(now)
	return untracked
}

// finishCall frees a slot that trackCall returned, and records the duration of the call in h.
func (w *Watched) finishCall(slot *atomic.Int64, h *latency.Histogram) {
	h.Observe(time.Duration(w.now() - slot.Swap(0)))
}

// Latency returns the durations of the reads, writes and syncs that have finished.
func (w *Watched) Latency() latency.Disk {
	return latency.Disk{Read: w.reads.Snapshot(), Write: w.writes.Snapshot(), Sync: w.syncs.Snapshot()}
}

// OpenFile implements FS.
func (w *Watched) OpenFile(path string, flag int, perm fs.FileMode) (File, error) {
	defer w.trackCall().Store(0)
	f, err := w.FS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, fs: w}, nil
}

// Rename implements FS.
func (w *Watched) Rename(from, to string) error {
	defer w.trackCall().Store(0)
	return w.FS.Rename(from, to)
}

// Remove implements FS.
func (w *Watched) Remove(path string) error {
	defer w.trackCall().Store(0)
	return w.FS.Remove(path)
}

// SyncDir implements FS.
func (w *Watched) SyncDir(path string) error {
	defer w.finishCall(w.trackCall(), &w.syncs)
	return w.FS.SyncDir(path)
}

type watchedFile struct {
	File
	fs *Watched
}

func (f *watchedFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.fs.finishCall(f.fs.trackCall(), &f.fs.reads)
	return f.File.ReadAt(p, off)
}

func (f *watchedFile) ReadVec(bufs [][]byte, off int64) (int64, error) {
	defer f.fs.finishCall(f.fs.trackCall(), &f.fs.reads)
	return f.File.ReadVec(bufs, off)
}

func (f *watchedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.fs.finishCall(f.fs.trackCall(), &f.fs.writes)
	return f.File.WriteAt(p, off)
}

func (f *watchedFile) WriteVec(bufs [][]byte, off int64) (int64, error) {
	defer f.fs.finishCall(f.fs.trackCall(), &f.fs.writes)
	return f.File.WriteVec(bufs, off)
}

func (f *watchedFile) Sync() error {
	defer f.fs.finishCall(f.fs.trackCall(), &f.fs.syncs)
	return f.File.Sync()
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.fs.trackCall().Store(0)
	return f.File.Truncate(size)
}

func (f *watchedFile) Allocate(off, n int64) error {
	defer f.fs.trackCall().Store(0)
	return f.File.Allocate(off, n)
}

func (f *watchedFile) ReadAhead(off, n int64) {
	defer f.fs.trackCall().Store(0)
	f.File.ReadAhead(off, n)
}
