package kv

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// createUnnamed creates a file in dir that is deleted when it is closed or the process exits.
// It returns errors.ErrUnsupported for tmpfs, where preallocation would cost memory.
func createUnnamed(dir string) (*os.File, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return nil, os.NewSyscallError("statfs", err)
	}
	if st.Type == unix.TMPFS_MAGIC {
		return nil, errors.ErrUnsupported
	}
	return os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
}

// allocate reserves disk blocks for the first n bytes of f.
func allocate(f *os.File, n int64) error {
	for {
		if err := unix.Fallocate(int(f.Fd()), 0, 0, n); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fallocate", err)
		}
	}
}
