package kv

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
)

func ballastConfig(parent string) BallastConfig {
	fits := func(int64, bool) bool { return true }
	return BallastConfig{Dir: filepath.Join(parent, "badger"), MemTableBytes: 1 << 20, Fits: fits}
}

func TestBallastShrinksNearHiddenQuota(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var quota int64 = 1 << 30
		cfg := ballastConfig(t.TempDir())
		cfg.MemTableBytes = 16 << 20
		var files allocatedFiles
		cfg.Allocate = func(f *os.File, n int64) error {
			if files.bytes()+n > quota {
				return syscall.EDQUOT
			}
			return files.allocate(f, n)
		}
		b := newBallast(t, cfg)
		for _, step := range []struct {
			quota, want int64 // measured in ballast pieces
			limited     bool
		}{{ballastPieces - 1, 1, true}, {2*ballastPieces - 1, 1, true}, {2 * ballastPieces, ballastPieces, false}} {
			quota = step.quota * b.piece
			time.Sleep(probeInterval)
			b.refill()
			if got := files.bytes() / b.piece; got != step.want || kind.Is(b.LimitErr(), kind.Full) != step.limited {
				t.Errorf("%+v: the ballast has %d pieces, and Limited = %v", step, got, b.LimitErr())
			}
		}
		quota = b.piece - 1
		if _, err := NewBallast(cfg); !kind.Is(err, kind.Full) {
			t.Errorf("NewBallast without space for one piece = %v, want kind.Full", err)
		}
	})
}

// Btrfs rejects a truncation when the quota is exhausted.
func TestBallastIsReleasedWithoutTruncation(t *testing.T) {
	t.Parallel()
	b := newBallast(t, ballastConfig(t.TempDir()))
	b.refill()
	before := slices.Clone(b.files)
	if err := b.lendToFlush(1<<20, 0, func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	var closed int64
	for _, f := range before {
		if _, err := f.Stat(); errors.Is(err, os.ErrClosed) {
			closed += b.piece
		}
	}
	if closed < 1<<20 {
		t.Errorf("files of %d bytes were closed, want at least %d", closed, 1<<20)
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
