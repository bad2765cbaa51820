package kv

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"holdfast/internal/kind"
	"holdfast/internal/vfs/vfstest"
)

func ballastConfig(parent string) BallastConfig {
	fits := func(int64, bool) bool { return true }
	return BallastConfig{Dir: filepath.Join(parent, "badger"), MemTableBytes: 1 << 20, Fits: fits}
}

// Drive.AwaitRoom waits for Err to be nil, also after the drive was closed.
func TestBallastCloseResetsRefillError(t *testing.T) {
	t.Parallel()
	var quota error
	cfg := ballastConfig(t.TempDir())
	cfg.Allocate = func(*os.File, int64, int64) error { return quota }
	b, err := NewBallast(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if b == nil {
		t.Skip("the temporary directory cannot hold ballast")
	}
	quota = syscall.EDQUOT
	if b.refill(); !kind.Is(b.Err(), kind.Full) {
		t.Errorf("Err after a failed refill = %v, want kind.Full", b.Err())
	}
	if b.Close(); b.Err() != nil {
		t.Errorf("Err after Close = %v, want nil", b.Err())
	}
}

func TestNoBallastOnTmpfs(t *testing.T) {
	t.Parallel()
	dir := vfstest.MemoryDir(t)
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || st.Type != unix.TMPFS_MAGIC {
		t.Skip("no tmpfs is available")
	}
	if b, err := NewBallast(ballastConfig(dir)); b != nil || err != nil {
		t.Errorf("NewBallast = %v, %v; want nil, nil", b, err)
	}
}
