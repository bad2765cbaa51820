package vfs

import (
	"fmt"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	directFlag = unix.O_DIRECT
	// maxIovecs is IOV_MAX, the maximum number of buffers per system call.
	maxIovecs = 1024
	// readAheadStep is the length of one read-ahead request. The kernel silently truncates a
	// request to the device's maximum transfer size, which is rarely smaller than this.
	readAheadStep = 256 << 10
)

// blockSize returns the size in bytes of the blocks that statfs counts. It does not rely on Bsize,
// which is only the preferred transfer size and is larger than the block size on virtiofs and NFS.
func blockSize(s *unix.Statfs_t) int64 {
	if s.Frsize > 0 {
		return s.Frsize
	}
	return s.Bsize
}

func datasync(f *os.File) error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if err != syscall.EINTR {
			if err != nil {
				return fmt.Errorf("vfs: fdatasync %s: %w", f.Name(), err)
			}
			return checkNotShutDown(f)
		}
	}
}

// checkNotShutDown returns an error if the file system has stopped accepting writes. If ext4 stops
// during an fdatasync, it cannot mark preallocated blocks as written, so they later read as zeros.
// The fdatasync call can still succeed. An empty write detects the shutdown without any disk access.
func checkNotShutDown(f *os.File) error {
	// Other errors, such as EBADF for a read-only file, do not concern the synced data.
	if _, err := unix.Write(int(f.Fd()), nil); err == unix.EIO || err == unix.EROFS {
		return fmt.Errorf("vfs: the file system stopped during fdatasync of %s: %w", f.Name(), err)
	}
	return nil
}

func (f *osFile) Allocate(off, n int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, off, n)
		if err == nil {
			return nil
		}
		if err != syscall.EINTR {
			return fmt.Errorf("vfs: fallocate %s: %w", f.Name(), err)
		}
	}
}

func (f *osFile) ReadAhead(off, n int64) {
	for end := off + n; off < end; off += readAheadStep {
		_ = unix.Fadvise(int(f.Fd()), off, min(readAheadStep, end-off), unix.FADV_WILLNEED)
	}
}

func writeVec(f *os.File, bufs [][]byte, off int64) (int64, error) {
	var total int64
	left := make([][]byte, 0, min(len(bufs), maxIovecs))
	for len(bufs) > 0 {
		left = append(left[:0], bufs[:min(len(bufs), maxIovecs)]...)
		bufs = bufs[len(left):]
		for len(left) > 0 {
			n, err := unix.Pwritev(int(f.Fd()), left, off+total)
			if err == syscall.EINTR {
				continue
			}
			if err != nil {
				return total, fmt.Errorf("vfs: pwritev %s: %w", f.Name(), err)
			}
			total += int64(n)
			left = advanceBuffers(left, n)
		}
	}
	return total, nil
}

func readVec(f *os.File, bufs [][]byte, off int64) (int64, error) {
	var total int64
	left := append(make([][]byte, 0, len(bufs)), bufs...)
	for left = advanceBuffers(left, 0); len(left) > 0; {
		n, err := unix.Preadv(int(f.Fd()), left[:min(len(left), maxIovecs)], off+total)
		if err == syscall.EINTR {
			continue
		}
		if err != nil {
			return total, fmt.Errorf("vfs: preadv %s: %w", f.Name(), err)
		}
		if n == 0 {
			return total, io.EOF
		}
		total += int64(n)
		left = advanceBuffers(left, n)
	}
	return total, nil
}

// advanceBuffers drops the first n bytes of bufs, and any empty buffers that follow.
func advanceBuffers(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}

func dropCache(f *os.File) error {
	return os.NewSyscallError("fadvise", unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}
