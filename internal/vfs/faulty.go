package vfs

import (
	"io"
	"io/fs"
	"sync"
)

// Op identifies a file system operation.
type Op uint8

// Operations into which a Faulty can inject faults.
const (
	OpOpen Op = iota
	OpRead
	OpWrite
	OpSync
	OpTruncate
	OpRename
	OpRemove
	OpMkdir
	OpReadDir
	OpStat
	OpSyncDir
	OpLock
	OpSpace
	OpAllocate
	OpReadAhead
	numOps
)

// Call describes a file system call that is about to be made. N is the position of this call among
// the calls with the same Op, starting at 1.
type Call struct {
	Op   Op
	Path string
	N    int
	Off  int64 // OpRead, OpWrite, OpAllocate, OpReadAhead
	Len  int   // likewise
}

// Fault describes the fault to inject into a call. The zero Fault injects nothing.
type Fault struct {
	// Err is returned instead of making the call.
	Err error
	// Short is the number of bytes that are written before a write fails with Err.
	Short int
	// FakeSuccess makes the call succeed without doing anything, like a drive that ignores fsync.
	FakeSuccess bool
	// Space overrides the result of OpSpace.
	Space *Space
	// Hang blocks the call until the channel is closed. The other fields then apply as usual.
	Hang <-chan struct{}
}

// Faulty wraps a file system and injects the faults chosen by a callback. The callback runs under a
// lock before each call. A nil callback injects no faults.
type Faulty struct {
	FS
	mu     sync.Mutex
	decide func(Call) Fault
	counts [numOps]int
}

var _ FS = (*Faulty)(nil)

// NewFaulty returns a Faulty that wraps inner. Before each operation, it calls the decide callback
// to choose a fault.
func NewFaulty(inner FS, decide func(Call) Fault) *Faulty {
	return &Faulty{FS: inner, decide: decide}
}

// SetFaults replaces the callback and resets the call counts.
func (f *Faulty) SetFaults(decide func(Call) Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.decide, f.counts = decide, [numOps]int{}
}

// Count returns the number of calls of op since the last SetFaults.
func (f *Faulty) Count(op Op) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts[op]
}

func (f *Faulty) nextFault(op Op, path string, off int64, n int) Fault {
	fault := f.chooseFault(op, path, off, n)
	if fault.Hang != nil {
		<-fault.Hang
	}
	return fault
}

func (f *Faulty) chooseFault(op Op, path string, off int64, n int) Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts[op]++
	if f.decide == nil {
		return Fault{}
	}
	return f.decide(Call{Op: op, Path: path, N: f.counts[op], Off: off, Len: n})
}

// callOrFail runs an operation that returns only an error, unless a fault is injected.
func (f *Faulty) callOrFail(op Op, path string, call func() error) error {
	switch fault := f.nextFault(op, path, 0, 0); {
	case fault.Err != nil:
		return fault.Err
	case fault.FakeSuccess:
		return nil
	}
	return call()
}

// OpenFile implements FS.
func (f *Faulty) OpenFile(path string, flag int, perm fs.FileMode) (File, error) {
	if fault := f.nextFault(OpOpen, path, 0, 0); fault.Err != nil {
		return nil, fault.Err
	}
	file, err := f.FS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return &faultyFile{File: file, fs: f, path: path}, nil
}

// Rename implements FS.
func (f *Faulty) Rename(from, to string) error {
	return f.callOrFail(OpRename, from, func() error { return f.FS.Rename(from, to) })
}

// Remove implements FS.
func (f *Faulty) Remove(path string) error {
	return f.callOrFail(OpRemove, path, func() error { return f.FS.Remove(path) })
}

// MkdirAll implements FS.
func (f *Faulty) MkdirAll(path string, perm fs.FileMode) error {
	return f.callOrFail(OpMkdir, path, func() error { return f.FS.MkdirAll(path, perm) })
}

// ReadDir implements FS.
func (f *Faulty) ReadDir(path string) ([]fs.DirEntry, error) {
	if fault := f.nextFault(OpReadDir, path, 0, 0); fault.Err != nil {
		return nil, fault.Err
	}
	return f.FS.ReadDir(path)
}

// Stat implements FS.
func (f *Faulty) Stat(path string) (fs.FileInfo, error) {
	if fault := f.nextFault(OpStat, path, 0, 0); fault.Err != nil {
		return nil, fault.Err
	}
	return f.FS.Stat(path)
}

// SyncDir implements FS.
func (f *Faulty) SyncDir(path string) error {
	return f.callOrFail(OpSyncDir, path, func() error { return f.FS.SyncDir(path) })
}

// Lock implements FS.
func (f *Faulty) Lock(path string) (io.Closer, error) {
	if fault := f.nextFault(OpLock, path, 0, 0); fault.Err != nil {
		return nil, fault.Err
	}
	return f.FS.Lock(path)
}

// Space implements FS.
func (f *Faulty) Space(path string) (Space, error) {
	fault := f.nextFault(OpSpace, path, 0, 0)
	if fault.Err != nil {
		return Space{}, fault.Err
	}
	if fault.Space != nil {
		return *fault.Space, nil
	}
	return f.FS.Space(path)
}

type faultyFile struct {
	File
	fs   *Faulty
	path string
}

func (f *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if fault := f.fs.nextFault(OpRead, f.path, off, len(p)); fault.Err != nil {
		return 0, fault.Err
	}
	return f.File.ReadAt(p, off)
}

func (f *faultyFile) ReadVec(bufs [][]byte, off int64) (int64, error) {
	if fault := f.fs.nextFault(OpRead, f.path, off, totalLen(bufs)); fault.Err != nil {
		return 0, fault.Err
	}
	return f.File.ReadVec(bufs, off)
}

func totalLen(bufs [][]byte) int {
	n := 0
	for _, b := range bufs {
		n += len(b)
	}
	return n
}

func (f *faultyFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.WriteVec([][]byte{p}, off)
	return int(n), err
}

func (f *faultyFile) WriteVec(bufs [][]byte, off int64) (int64, error) {
	size := totalLen(bufs)
	fault := f.fs.nextFault(OpWrite, f.path, off, size)
	switch {
	case fault.Err != nil:
		return f.shortWrite(bufs, off, fault), fault.Err
	case fault.FakeSuccess:
		return int64(size), nil
	}
	return f.File.WriteVec(bufs, off)
}

func (f *faultyFile) shortWrite(bufs [][]byte, off int64, fault Fault) int64 {
	var done int64
	for _, b := range bufs {
		b = b[:min(len(b), max(0, fault.Short-int(done)))]
		if len(b) == 0 {
			break
		}
		n, err := f.File.WriteAt(b, off+done)
		done += int64(n)
		if err != nil {
			break
		}
	}
	return done
}

func (f *faultyFile) Sync() error { return f.fs.callOrFail(OpSync, f.path, f.File.Sync) }

func (f *faultyFile) Truncate(size int64) error {
	return f.fs.callOrFail(OpTruncate, f.path, func() error { return f.File.Truncate(size) })
}

func (f *faultyFile) Allocate(off, n int64) error {
	if fault := f.fs.nextFault(OpAllocate, f.path, off, int(n)); fault.Err != nil {
		return fault.Err
	}
	return f.File.Allocate(off, n)
}

func (f *faultyFile) ReadAhead(off, n int64) {
	f.fs.nextFault(OpReadAhead, f.path, off, int(n))
	f.File.ReadAhead(off, n)
}
