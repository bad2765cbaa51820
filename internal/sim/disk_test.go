//go:build integration

package sim

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/buffer"
	"holdfast/internal/vfs"
)

// disk is the simulated file system of one process. An fsync takes time, and a crash loses a random
// subset of the writes since the last fsync. Badger's files bypass it, because the server discards
// any that a crash may have left incomplete.
type disk struct {
	vfs.FS
	syncs atomic.Int64 // number of syncs so far

	mu     sync.Mutex
	rand   *rand.Rand
	opened time.Time                  // when a drive was last locked
	files  map[string]*unsyncedWrites // by path
	faults map[string]*driveFault     // by drive directory
}

// driveFault describes a fault injected into a drive. The zero value is a healthy drive.
type driveFault struct {
	err  error         // returned by every call
	full bool          // writes fail with ENOSPC, and free space is zero
	hung chan struct{} // if not nil, calls block until it is closed
	// garblesBlobs makes writes to blob files succeed, but store other bytes.
	garblesBlobs bool
}

// unsyncedWrites holds the writes to a file that are not yet durable.
type unsyncedWrites struct {
	writes []write
	next   int
}

type write struct {
	number int
	off    int64
	before []byte
}

// maxSyncTime is the maximum duration of an fsync. maxOpenTime is the maximum time to open a drive,
// which reads much of it.
const maxSyncTime, maxOpenTime = 4 * time.Millisecond, 3 * time.Second

func newDisk(r *rand.Rand) *disk {
	return &disk{FS: vfs.OS{}, rand: r, files: map[string]*unsyncedWrites{}, faults: map[string]*driveFault{}}
}

// setFault replaces the fault on a drive. A nil fault clears it.
func (d *disk) setFault(drive string, s *driveFault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.faults[drive]; old != nil && old.hung != nil {
		close(old.hung)
	}
	d.faults[drive] = s
}

// clearFaults clears the faults of all drives, so that the process can exit.
func (d *disk) clearFaults() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for drive, s := range d.faults {
		if s != nil && s.hung != nil {
			close(s.hung)
		}
		delete(d.faults, drive)
	}
}

// faultOf returns the fault of the drive that holds path, or nil.
func (d *disk) faultOf(path string) (s *driveFault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for drive, now := range d.faults {
		if rest, err := filepath.Rel(drive, path); err == nil && filepath.IsLocal(rest) {
			s = now
		}
	}
	return s
}

// checkFault blocks while the drive that holds path is hung, and then returns its injected error,
// if any.
func (d *disk) checkFault(path string, isWrite bool) error {
	for {
		switch s := d.faultOf(path); {
		case s == nil:
			return nil
		case s.hung != nil:
			<-s.hung
			continue
		case s.err != nil:
			return &fs.PathError{Op: "use", Path: path, Err: s.err}
		case s.full && isWrite:
			return &fs.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
		}
		return nil
	}
}

func (d *disk) track(path string) *unsyncedWrites {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.files[path]
	if w == nil {
		w = &unsyncedWrites{}
		d.files[path] = w
	}
	return w
}

func (d *disk) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	if err := d.checkFault(path, flag&os.O_CREATE != 0); err != nil {
		return nil, err
	}
	f, err := d.FS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	plain, err := os.Open(path) // a buffered handle, because direct reads must be aligned
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &diskFile{File: f, d: d, path: path, plain: plain, w: d.track(path)}, nil
}

func (d *disk) Rename(from, to string) error {
	err := d.checkFault(from, false)
	if err == nil {
		err = d.FS.Rename(from, to)
	}
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.files[to] = d.files[from]; d.files[to] == nil {
			delete(d.files, to)
		}
		delete(d.files, from)
	}
	return err
}

func (d *disk) Remove(path string) error {
	err := d.checkFault(path, false)
	if err == nil {
		err = d.FS.Remove(path)
	}
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.files, path)
	}
	return err
}

func (d *disk) Stat(path string) (fs.FileInfo, error) {
	if err := d.checkFault(path, false); err != nil {
		return nil, err
	}
	return d.FS.Stat(path)
}

func (d *disk) ReadDir(path string) ([]fs.DirEntry, error) {
	if err := d.checkFault(path, false); err != nil {
		return nil, err
	}
	return d.FS.ReadDir(path)
}

func (d *disk) MkdirAll(path string, perm fs.FileMode) error {
	if err := d.checkFault(path, true); err != nil {
		return err
	}
	return d.FS.MkdirAll(path, perm)
}

func (d *disk) SyncDir(path string) error {
	if err := d.checkFault(path, false); err != nil {
		return err
	}
	return d.FS.SyncDir(path)
}

func (d *disk) Lock(path string) (io.Closer, error) {
	d.mu.Lock()
	takes := time.Duration(d.rand.Int64N(int64(maxOpenTime)))
	d.mu.Unlock()
	time.Sleep(takes)
	if err := d.checkFault(path, false); err != nil {
		return nil, err
	}
	d.mu.Lock()
	d.opened = time.Now()
	d.mu.Unlock()
	return d.FS.Lock(path)
}

func (d *disk) openedAt() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.opened
}

func (d *disk) Space(path string) (vfs.Space, error) {
	if err := d.checkFault(path, false); err != nil {
		return vfs.Space{}, err
	}
	room, err := d.FS.Space(path)
	if d.checkFault(path, true) != nil {
		room.Free = 0
	}
	return room, err
}

type diskFile struct {
	vfs.File
	d     *disk
	path  string
	plain *os.File
	w     *unsyncedWrites
}

func (f *diskFile) Close() error { return errors.Join(f.plain.Close(), f.File.Close()) }

func (f *diskFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.d.checkFault(f.path, false); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f *diskFile) ReadVec(bufs [][]byte, off int64) (int64, error) {
	if err := f.d.checkFault(f.path, false); err != nil {
		return 0, err
	}
	return f.File.ReadVec(bufs, off)
}

func (f *diskFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.WriteVec([][]byte{p}, off)
	return int(n), err
}

func (f *diskFile) WriteVec(bufs [][]byte, off int64) (int64, error) {
	if err := f.d.checkFault(f.path, true); err != nil {
		return 0, err
	}
	size := 0
	for _, b := range bufs {
		size += len(b)
	}
	before := make([]byte, size) // bytes past the end of the file read as zeros
	if _, err := f.plain.ReadAt(before, off); err != nil && err != io.EOF {
		return 0, err
	}
	f.d.mu.Lock()
	f.w.writes = append(f.w.writes, write{f.w.next, off, before})
	f.w.next++
	f.d.mu.Unlock()
	if s := f.d.faultOf(f.path); s != nil && s.garblesBlobs && filepath.Base(filepath.Dir(filepath.Dir(f.path))) == "blobs" {
		bufs = slices.Clone(bufs)
		bufs[len(bufs)-1] = buffer.New(len(bufs[len(bufs)-1])) // zeros, aligned for direct writes
	}
	return f.File.WriteVec(bufs, off)
}

func (f *diskFile) Truncate(size int64) error {
	if err := f.d.checkFault(f.path, true); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *diskFile) Sync() error {
	f.d.syncs.Add(1)
	f.d.mu.Lock()
	durable, takes := f.w.next, time.Duration(f.d.rand.Int64N(int64(maxSyncTime)))
	f.d.mu.Unlock()
	time.Sleep(takes)
	if err := f.d.checkFault(f.path, false); err != nil {
		return err
	}
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	f.w.writes = slices.DeleteFunc(f.w.writes, func(w write) bool { return w.number < durable })
	return nil
}

// sectorSize is the unit that is written atomically in a power failure.
const sectorSize = 512

// dropUnsyncedWrites simulates a power failure on to, which is a copy of the directory from. Each
// sector reverts to its contents at a random time since the last fsync.
func (d *disk) dropUnsyncedWrites(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for path, w := range d.files {
		rest, err := filepath.Rel(from, path)
		if err != nil || !filepath.IsLocal(rest) || len(w.writes) == 0 {
			continue
		}
		f, err := os.OpenFile(filepath.Join(to, rest), os.O_RDWR, 0)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		end, err := f.Seek(0, io.SeekEnd)
		kept := map[int64]int{} // per sector, the number of the first write that is lost
		for i := len(w.writes) - 1; i >= 0 && err == nil; i-- {
			err = d.undoWrite(f, end, w.writes[i], kept, w.next)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// undoWrite reverts w in the sectors that keep only earlier writes.
func (d *disk) undoWrite(f *os.File, size int64, w write, kept map[int64]int, next int) error {
	for at, last := w.off, min(size, w.off+int64(len(w.before))); at < last; {
		end := min((at/sectorSize+1)*sectorSize, last)
		until, chosen := kept[at/sectorSize]
		if !chosen {
			if until = next; d.rand.IntN(2) == 0 {
				until = w.number - d.rand.IntN(3)
			}
			kept[at/sectorSize] = until
		}
		if w.number >= until {
			if _, err := f.WriteAt(w.before[at-w.off:end-w.off], at); err != nil {
				return err
			}
		}
		at = end
	}
	return nil
}
