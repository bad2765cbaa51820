//go:build unix && !linux

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// directFlag is 0 because these systems lack O_DIRECT or give it different semantics.
const directFlag = 0

// blockSize returns the unit of the statfs block counts in bytes.
func blockSize(s *unix.Statfs_t) int64 { return int64(s.Bsize) }

// datasync calls os.File.Sync, which uses F_FULLFSYNC on Darwin.
func datasync(f *os.File) error { return f.Sync() }

func (f *osFile) Allocate(_, _ int64) error { return errors.ErrUnsupported }

func (f *osFile) ReadAhead(_, _ int64) {}

func writeVec(f *os.File, bufs [][]byte, off int64) (int64, error) {
	var total int64
	for _, b := range bufs {
		n, err := f.WriteAt(b, off+total)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

func readVec(f *os.File, bufs [][]byte, off int64) (int64, error) {
	var total int64
	for _, b := range bufs {
		n, err := f.ReadAt(b, off+total)
		total += int64(n)
		if n < len(b) {
			return total, err
		}
	}
	return total, nil
}

func dropCache(*os.File) error { return nil }
