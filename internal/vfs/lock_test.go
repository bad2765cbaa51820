package vfs_test

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"holdfast/internal/vfs"
)

// Close must release the lock even if a child process shares the descriptor.
func TestCloseReleasesLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	lock, err := vfs.OS{}.Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	other, err := unix.Dup(int(lock.(interface{ Fd() uintptr }).Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(other)
	if _, err := (vfs.OS{}).Lock(path); err == nil {
		t.Error("it is locked twice")
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	lock, err = vfs.OS{}.Lock(path)
	if err != nil {
		t.Fatalf("after it was closed: %v", err)
	}
	if err := lock.Close(); err != nil {
		t.Error(err)
	}
}
