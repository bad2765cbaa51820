package vfs

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// sectorSize is the unit of atomic writes. After a power failure, a sector is entirely old or
// entirely new.
const sectorSize = 512

// Mem is an in-memory file system that can simulate a power failure.
type Mem struct {
	mu     sync.Mutex
	dirs   map[string]*memDir
	locked map[string]bool
	// Capacity is the value that the Space method returns.
	Capacity Space
}

// memDir is a directory. It holds both the current entries and the entries that SyncDir has made
// durable.
type memDir struct {
	names, synced map[string]*memInode
}

// memInode is a file. It holds the current data, the data made durable by Sync, and the set of
// sectors in which the two differ.
type memInode struct {
	mu     sync.RWMutex
	data   []byte
	synced []byte
	dirty  map[int64]struct{}
}

var _ FS = (*Mem)(nil)

// NewMem returns an empty file system.
func NewMem() *Mem {
	return &Mem{
		dirs:     map[string]*memDir{"/": newMemDir(), ".": newMemDir()},
		locked:   map[string]bool{},
		Capacity: Space{Total: 1 << 40, Free: 1 << 40},
	}
}

func newMemDir() *memDir {
	return &memDir{names: map[string]*memInode{}, synced: map[string]*memInode{}}
}

// Crash returns a possible state of the file system after a power failure. Synced data and all
// directories survive. Each unsynced sector or directory entry is kept or lost at random, using r
// as the source of randomness.
func (m *Mem) Crash(r *rand.Rand) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	after := NewMem()
	after.Capacity = m.Capacity
	crashed := map[*memInode]*memInode{}
	for _, path := range sortedKeys(m.dirs) {
		old, d := m.dirs[path], newMemDir()
		after.dirs[path] = d
		all := map[string]*memInode{}
		for n := range old.names {
			all[n] = nil
		}
		for n := range old.synced {
			all[n] = nil
		}
		for _, n := range sortedKeys(all) {
			inode := old.names[n]
			if inode != old.synced[n] && r.IntN(2) == 0 {
				inode = old.synced[n]
			}
			if inode == nil {
				continue
			}
			if crashed[inode] == nil {
				crashed[inode] = inode.crash(r)
			}
			d.names[n], d.synced[n] = crashed[inode], crashed[inode]
		}
	}
	return after
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

func (i *memInode) crash(r *rand.Rand) *memInode {
	i.mu.RLock()
	defer i.mu.RUnlock()
	data := slices.Clone(i.synced)
	if len(i.data) != len(i.synced) && r.IntN(2) == 0 {
		data = resize(data, len(i.data))
	}
	sectors := make([]int64, 0, len(i.dirty))
	for s := range i.dirty {
		sectors = append(sectors, s)
	}
	slices.Sort(sectors)
	for _, s := range sectors {
		if from := int(s * sectorSize); r.IntN(2) == 0 && from < len(data) && from < len(i.data) {
			copy(data[from:], i.data[from:min(from+sectorSize, len(i.data))])
		}
	}
	return &memInode{data: data, synced: slices.Clone(data), dirty: map[int64]struct{}{}}
}

// resize sets the length of b to n, padding it with zeros if it grows.
func resize(b []byte, n int) []byte {
	if n <= len(b) {
		return b[:n]
	}
	return append(b, make([]byte, n-len(b))...)
}

// lookupParent returns the parent directory and the base name of path.
func (m *Mem) lookupParent(op, path string) (*memDir, string, error) {
	path = filepath.Clean(path)
	d := m.dirs[filepath.Dir(path)]
	if d == nil {
		return nil, "", &fs.PathError{Op: op, Path: path, Err: fs.ErrNotExist}
	}
	return d, filepath.Base(path), nil
}

// OpenFile implements FS.
func (m *Mem) OpenFile(path string, flag int, _ fs.FileMode) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.lookupParent("open", path)
	if err != nil {
		return nil, err
	}
	i := d.names[name]
	switch {
	case i == nil && flag&os.O_CREATE == 0:
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	case i == nil:
		i = &memInode{dirty: map[int64]struct{}{}}
		d.names[name] = i
	case flag&os.O_EXCL != 0:
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrExist}
	case flag&os.O_TRUNC != 0:
		i.truncate(0)
	}
	return &memFile{inode: i}, nil
}

// Rename implements FS, for files and for directories.
func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	from, to = filepath.Clean(from), filepath.Clean(to)
	if m.dirs[from] != nil {
		for path, d := range m.dirs {
			if rest, ok := strings.CutPrefix(path, from); ok && (rest == "" || rest[0] == '/') {
				delete(m.dirs, path)
				m.dirs[to+rest] = d
			}
		}
		return nil
	}
	d, name, err := m.lookupParent("rename", from)
	if err != nil {
		return err
	}
	e, toName, err := m.lookupParent("rename", to)
	if err != nil {
		return err
	}
	if d.names[name] == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	e.names[toName] = d.names[name]
	delete(d.names, name)
	return nil
}

// Remove implements FS.
func (m *Mem) Remove(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.lookupParent("remove", path)
	if err != nil {
		return err
	}
	if d.names[name] == nil {
		return &fs.PathError{Op: "remove", Path: path, Err: fs.ErrNotExist}
	}
	delete(d.names, name)
	return nil
}

// MkdirAll implements FS.
func (m *Mem) MkdirAll(path string, _ fs.FileMode) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for path = filepath.Clean(path); m.dirs[path] == nil; path = filepath.Dir(path) {
		m.dirs[path] = newMemDir()
	}
	return nil
}

// ReadDir implements FS.
func (m *Mem) ReadDir(path string) ([]fs.DirEntry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	path = filepath.Clean(path)
	d := m.dirs[path]
	if d == nil {
		return nil, &fs.PathError{Op: "readdir", Path: path, Err: fs.ErrNotExist}
	}
	var list []fs.DirEntry
	for _, n := range sortedKeys(d.names) {
		list = append(list, fs.FileInfoToDirEntry(memInfo{n, d.names[n].size(), 0}))
	}
	for _, p := range sortedKeys(m.dirs) {
		if p != path && filepath.Dir(p) == path {
			list = append(list, fs.FileInfoToDirEntry(memInfo{filepath.Base(p), 0, fs.ModeDir}))
		}
	}
	return list, nil
}

// Stat implements FS.
func (m *Mem) Stat(path string) (fs.FileInfo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	path = filepath.Clean(path)
	if m.dirs[path] != nil {
		return memInfo{filepath.Base(path), 0, fs.ModeDir}, nil
	}
	d, name, err := m.lookupParent("stat", path)
	if err != nil {
		return nil, err
	}
	if d.names[name] == nil {
		return nil, &fs.PathError{Op: "stat", Path: path, Err: fs.ErrNotExist}
	}
	return memInfo{name, d.names[name].size(), 0}, nil
}

// SyncDir implements FS.
func (m *Mem) SyncDir(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.dirs[filepath.Clean(path)]
	if d == nil {
		return &fs.PathError{Op: "sync", Path: path, Err: fs.ErrNotExist}
	}
	clear(d.synced)
	for n, i := range d.names {
		d.synced[n] = i
	}
	return nil
}

// Lock implements FS.
func (m *Mem) Lock(path string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locked[path] {
		return nil, ErrLocked
	}
	m.locked[path] = true
	return memLock{m, path}, nil
}

type memLock struct {
	m    *Mem
	path string
}

func (l memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	delete(l.m.locked, l.path)
	return nil
}

// Space implements FS.
func (m *Mem) Space(string) (Space, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.Capacity, nil
}

func (i *memInode) size() int64 {
	i.mu.RLock()
	defer i.mu.RUnlock()
	return int64(len(i.data))
}

func (i *memInode) truncate(n int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.markDirty(min(n, int64(len(i.data))), max(n, int64(len(i.data))))
	i.data = resize(i.data, int(n))
}

// markDirty marks the sectors that overlap [from, to) as unsynced.
func (i *memInode) markDirty(from, to int64) {
	for s := from / sectorSize; s*sectorSize < to; s++ {
		i.dirty[s] = struct{}{}
	}
}

// memFile is an open file of a Mem.
type memFile struct{ inode *memInode }

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.inode.mu.RLock()
	defer f.inode.mu.RUnlock()
	if off >= int64(len(f.inode.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.inode.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	i := f.inode
	i.mu.Lock()
	defer i.mu.Unlock()
	if off < 0 || off+int64(len(p)) > 1<<31 {
		return 0, syscall.EFBIG
	}
	end := off + int64(len(p))
	if end > int64(len(i.data)) {
		i.markDirty(int64(len(i.data)), end)
		i.data = resize(i.data, int(end))
	}
	i.markDirty(off, end)
	return copy(i.data[off:], p), nil
}

func (f *memFile) ReadVec(bufs [][]byte, off int64) (total int64, err error) {
	for _, b := range bufs {
		n, err := f.ReadAt(b, off+total)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

func (f *memFile) WriteVec(bufs [][]byte, off int64) (total int64, err error) {
	for _, b := range bufs {
		n, err := f.WriteAt(b, off+total)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

func (f *memFile) Sync() error {
	i := f.inode
	i.mu.Lock()
	defer i.mu.Unlock()
	i.synced = resize(i.synced, len(i.data))
	for s := range i.dirty {
		if from := int(s * sectorSize); from < len(i.data) {
			copy(i.synced[from:], i.data[from:min(from+sectorSize, len(i.data))])
		}
	}
	clear(i.dirty)
	return nil
}

func (f *memFile) Truncate(size int64) error {
	if size < 0 {
		return errors.New("vfs: negative size")
	}
	f.inode.truncate(size)
	return nil
}

func (f *memFile) Size() (int64, error) { return f.inode.size(), nil }
func (f *memFile) Close() error         { return nil }

// memInfo describes a file or directory of a Mem.
type memInfo struct {
	name string
	size int64
	mode fs.FileMode
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) Mode() fs.FileMode  { return i.mode | 0o600 }
func (i memInfo) ModTime() time.Time { return time.Time{} }
func (i memInfo) IsDir() bool        { return i.mode.IsDir() }
func (i memInfo) Sys() any           { return nil }

func (f *memFile) Allocate(_, _ int64) error { return nil }
func (f *memFile) ReadAhead(_, _ int64)      {}
