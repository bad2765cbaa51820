package drive

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// ext4 with -T largefile has one inode per MiB, like this file system.
func TestUnusedInodesDoNotLimitFreeSpace(t *testing.T) {
	t.Parallel()
	if os.Getenv(inodesEnv) == "" {
		runInMountNamespace(t)
		return
	}
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "nr_inodes=1024,size=1g"); err != nil {
		slowtest.Unavailable(t, "cannot mount tmpfs: %v", err)
	}
	t.Cleanup(func() { check(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	cfg := testConfig(filepath.Join(dir, "drive"))
	cfg.ReserveBytes = minReserve
	d := open(t, cfg)
	defer closeDrive(t, d)
	if st := d.Status(); st.ReadOnly || st.FreeBytes < st.TotalBytes*9/10 {
		t.Errorf("status of an empty drive: %+v", st)
	}
}
