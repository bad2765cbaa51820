package drive

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

// openForSpeedTest returns a drive that passes each write to the scratch file to onWrite, and whose
// file system has the given free space.
func openForSpeedTest(t *testing.T, free *atomic.Int64, onWrite func(vfs.Call) error) *Drive {
	cfg := testConfig(t.TempDir())
	cfg.FS = vfs.NewFaulty(vfs.OS{}, func(c vfs.Call) vfs.Fault {
		switch {
		case c.Op == vfs.OpSpace:
			return vfs.Fault{Space: &vfs.Space{Total: 1 << 40, Free: free.Load()}}
		case c.Op == vfs.OpWrite && filepath.Base(c.Path) == scratchName:
			return vfs.Fault{Err: onWrite(c)}
		}
		return vfs.Fault{}
	})
	free.Store(1 << 39)
	d := open(t, cfg)
	t.Cleanup(func() { d.Close() })
	return d
}

// A file without a name leaves nothing behind if the process is killed.
func TestSpeedTestWritesOnlyToAnUnnamedFile(t *testing.T) {
	d := openForSpeedTest(t, new(atomic.Int64), func(c vfs.Call) error {
		if _, err := os.Stat(c.Path); err == nil || c.Off+int64(c.Len) > maxScratchBytes {
			return errors.New("the file has a name or is too large")
		}
		return nil
	})
	if speed, err := d.MeasureSpeed(t.Context(), 20*time.Millisecond); err != nil || speed.Write <= 0 || speed.Sync <= 0 {
		t.Errorf("MeasureSpeed returned %+v, %v", speed, err)
	}
}

func TestSpeedTestStopsBeforeTheDriveIsFull(t *testing.T) {
	var free, writes atomic.Int64
	d := openForSpeedTest(t, &free, func(vfs.Call) error {
		writes.Add(1)
		free.Store(maxScratchBytes / 2) // another process fills the disk
		time.Sleep(spaceCheckMaxAge)
		return nil
	})
	for range 2 { // the second test does not start
		if _, err := d.MeasureSpeed(t.Context(), time.Minute); !kind.Is(err, kind.Full) {
			t.Errorf("MeasureSpeed returned %v, want kind.Full", err)
		}
	}
	if n := writes.Load(); n*scratchBlockBytes > maxScratchBytes/4 || d.Status().ReadOnly {
		t.Errorf("%d writes; status %+v", n, d.Status())
	}
}

func TestFailedSpeedTestLeavesDriveOnline(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	for want, onWrite := range map[error]func(vfs.Call) error{
		syscall.EIO:      func(vfs.Call) error { return syscall.EIO },
		context.Canceled: func(vfs.Call) error { cancel(); return nil },
	} {
		d, runCtx := openForSpeedTest(t, new(atomic.Int64), onWrite), t.Context()
		if errors.Is(want, context.Canceled) {
			runCtx = ctx
		}
		if _, err := d.MeasureSpeed(runCtx, time.Minute); !errors.Is(err, want) || d.Status().Out {
			t.Errorf("MeasureSpeed returned %v, want %v; status %+v", err, want, d.Status())
		}
	}
}
