// Package vfstest provides drive directories and disk faults for tests.
package vfstest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"holdfast/internal/vfs"
)

const (
	tmpfsDir = "/dev/shm"
	// minFreeBytes is the free space that tmpfs must have for MemoryDir to use it. Containers often
	// provide only 64 MB. The drives would then fill up, and unrelated tests would fail.
	minFreeBytes = 4 << 30
)

// MemoryDir returns a temporary directory on tmpfs, where syncs take no time. If tmpfs is too
// small, MemoryDir falls back to t.TempDir. The directory is not suitable for testing power
// failures. For that, use vfs.Mem, or use scripts/faults with real disks.
func MemoryDir(t testing.TB) string {
	t.Helper()
	if space, err := (vfs.OS{}).Space(tmpfsDir); err != nil || space.Free < minFreeBytes {
		return t.TempDir()
	}
	parent, err := os.MkdirTemp(tmpfsDir, "holdfast-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(parent); err != nil {
			t.Error(err)
		}
	})
	dir := filepath.Join(parent, "001") // Tests may inspect the parent directory.
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

// BadSector returns a callback for vfs.Faulty that fails every read of one byte of a file.
func BadSector(path string, off int64) func(vfs.Call) vfs.Fault {
	return func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpRead && c.Path == path && c.Off <= off && off < c.Off+int64(c.Len) {
			return vfs.Fault{Err: syscall.EIO}
		}
		return vfs.Fault{}
	}
}
