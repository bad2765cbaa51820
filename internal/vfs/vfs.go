package vfs

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
)

// Direct is an additional OpenFile flag that bypasses the page cache. The address, length and
// offset of every transfer must then be multiples of 4096.
const Direct = 1 << 30

// ErrNoDirect is returned by OpenFile if the file system does not support Direct.
var ErrNoDirect = errors.New("vfs: file system does not support direct I/O")

// ErrLocked is returned by Lock when another process (or this one) holds the lock.
var ErrLocked = errors.New("vfs: already locked")

// FS is a file system. Implementations are safe for concurrent use.
type FS interface {
	// OpenFile opens a file. It accepts Direct in addition to the flags of package os.
	OpenFile(path string, flag int, perm fs.FileMode) (File, error)
	Rename(from, to string) error
	Remove(path string) error
	MkdirAll(path string, perm fs.FileMode) error
	ReadDir(path string) ([]fs.DirEntry, error)
	Stat(path string) (fs.FileInfo, error)
	// SyncDir makes the entries of a directory durable.
	SyncDir(path string) error
	// Lock acquires an exclusive lock, which is released by Close or when the process exits.
	Lock(path string) (io.Closer, error)
	// Space returns the size and free space of the file system that contains path.
	Space(path string) (Space, error)
}

// File is an open file. Its reads and writes are safe for concurrent use.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WriteVec writes the buffers consecutively at off, with a single system call where supported.
	WriteVec(bufs [][]byte, off int64) (int64, error)
	// ReadVec fills the buffers consecutively from off. It returns io.EOF if it cannot fill them
	// all.
	ReadVec(bufs [][]byte, off int64) (int64, error)
	// Sync makes the file's data durable, like fdatasync.
	Sync() error
	Truncate(size int64) error
	Size() (int64, error)
	// Allocate reserves disk space for n bytes at off, as contiguously as possible. It changes
	// neither the contents nor the size of the file. If the file system cannot reserve space, the
	// error matches errors.ErrUnsupported.
	Allocate(off, n int64) error
	// ReadAhead starts loading n bytes at off into the page cache. Reading that range afterward
	// does not trigger the kernel's own read-ahead. ReadAhead is only a hint, and may do nothing.
	ReadAhead(off, n int64)
}

// Space holds the size of a file system in bytes. Free is the space available to unprivileged
// users.
type Space struct {
	Total, Free int64
	// Device identifies the file system on this machine, or is 0 if unknown.
	Device uint64
}

// IsFull reports whether err indicates a full file system or an exceeded quota.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// ReadFile reads up to limit bytes from the start of a file.
func ReadFile(fsys FS, path string, limit int64) ([]byte, error) {
	f, err := fsys.OpenFile(path, 0, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, limit))
}
