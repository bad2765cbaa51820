package drive

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node/drive/log"
)

// remountedFS reports a different device for path once remounted is set, as after an unmount.
type remountedFS struct {
	vfs.FS
	path      string
	remounted atomic.Bool
}

func (f *remountedFS) Stat(path string) (fs.FileInfo, error) {
	info, err := f.FS.Stat(path)
	if err == nil && path == f.path && f.remounted.Load() {
		return otherDeviceInfo{info}, nil
	}
	return info, err
}

type otherDeviceInfo struct{ fs.FileInfo }

func (i otherDeviceInfo) Sys() any {
	stat := *i.FileInfo.Sys().(*syscall.Stat_t)
	stat.Dev++
	return &stat
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The drive must stop writing to files that would be gone after a restart, and must report why.
func TestReplacedDirectoryTakesDriveOffline(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, c := range []struct {
		name, says string
		displace   func(t *testing.T, path string, m *remountedFS)
	}{
		{"deleted", "drive files are missing", func(t *testing.T, path string, _ *remountedFS) { check(t, os.RemoveAll(path)) }},
		{"emptied", "drive files are missing", func(t *testing.T, path string, _ *remountedFS) {
			check(t, os.Rename(path, path+".old"))
			check(t, os.Mkdir(path, 0o700))
		}},
		{"another drive", "drive identity changed", func(t *testing.T, path string, _ *remountedFS) {
			closeDrive(t, open(t, testConfig(path+".other")))
			check(t, os.Rename(path, path+".old"))
			check(t, os.Rename(path+".other", path))
		}},
		{"copied", "was replaced", func(t *testing.T, path string, _ *remountedFS) {
			check(t, os.Rename(path, path+".old"))
			check(t, os.CopyFS(path, os.DirFS(path+".old")))
		}},
		{"no JSON", "no longer readable", func(t *testing.T, path string, _ *remountedFS) {
			check(t, os.WriteFile(filepath.Join(path, identityName), []byte("{"), 0o600))
		}},
		{"another file system", "different file system", func(_ *testing.T, _ string, m *remountedFS) { m.remounted.Store(true) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(vfstest.MemoryDir(t), "drive")
			cfg, m := testConfig(path), &remountedFS{FS: vfs.OS{}, path: path}
			cfg.FS = m
			d := open(t, cfg)
			s := testSpec(1, 4096, 1000)
			put(t, d, s, content(s, 1))
			if d.checkPresence(); d.Failed() != nil {
				t.Fatalf("an untouched drive failed: %v", d.Failed())
			}
			c.displace(t, path, m)
			d.checkPresence()
			wantOffline(t, d)
			if why := d.Status().Reason; !strings.Contains(why, c.says) || !strings.Contains(why, path) {
				t.Errorf("reason: %s", why)
			}
			wantPromptClose(t, d)
		})
	}
}

// wantPromptClose checks that Close does not hang, which would block a server shutdown.
func wantPromptClose(t *testing.T, d *Drive) {
	t.Helper()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_ = waitClosed(d)
	}()
	select {
	case <-closed:
	case <-time.After(5 * offlineCloseTimeout):
		t.Error("the drive does not close")
	}
}

// The deletion must be detected even if no operation uses the drive.
func TestDeletedIdleDriveIsDetected(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	cfg := testConfig(filepath.Join(vfstest.MemoryDir(t), "drive"))
	d := open(t, cfg)
	defer wantPromptClose(t, d)
	check(t, os.RemoveAll(cfg.Path))
	select {
	case <-d.offline:
	case <-time.After(10 * presenceCheckInterval):
		t.Error("the drive is still online")
	}
}

// The deleted file is still open, so replicas would keep voting and acknowledging entries that the
// next crash would lose.
func TestDeletedRaftLogIsReportedAsCorrupt(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	cfg := testConfig(filepath.Join(vfstest.MemoryDir(t), "drive"))
	reported := make(chan error, 2)
	cfg.OnReopenNeeded = func(_ id.Drive, err error) { reported <- err }
	d := open(t, cfg)
	defer func() { _ = waitClosed(d) }()
	l, err := d.OpenRaftLog(func(log.Pos, uint8, []byte) error { return nil })
	check(t, err)
	done := make(chan error, 1)
	l.Append(1, [][]byte{{1, 2, 3}}, func(_ log.Pos, err error) { done <- err })
	check(t, <-done)
	d.checkPresence()
	check(t, d.VerifyRaftLog(t.Context()))
	check(t, os.Remove(d.path(raftName+"/000001.log")))
	select {
	case err := <-reported:
		if !kind.Is(err, kind.Corrupt) {
			t.Errorf("reported error: %v", err)
		}
	case <-time.After(10 * presenceCheckInterval):
		t.Error("the deletion was not reported")
	}
	if err := d.VerifyRaftLog(t.Context()); !kind.Is(err, kind.Corrupt) {
		t.Errorf("verified: %v", err)
	}
	if d.checkPresence(); len(reported) > 0 {
		t.Error("reported twice")
	}
}

// Badger would retry forever to flush its memtable to the deleted directory.
func TestDeletedDriveCloses(t *testing.T) {
	t.Parallel()
	cfg := testConfig(filepath.Join(vfstest.MemoryDir(t), "drive"))
	d := open(t, cfg)
	s := testSpec(1, 4096, 1000)
	put(t, d, s, content(s, 1))
	check(t, os.RemoveAll(cfg.Path))
	wantPromptClose(t, d)
}

// The next start treats an empty directory as a new drive, but rejects one that contains stray
// files.
func TestEmptiedDriveStaysEmpty(t *testing.T) {
	t.Parallel()
	cfg := testConfig(filepath.Join(vfstest.MemoryDir(t), "drive"))
	cfg.BlobBytes = 5000
	d := open(t, cfg)
	check(t, os.Rename(cfg.Path, cfg.Path+".old"))
	check(t, os.Mkdir(cfg.Path, 0o700))
	s := testSpec(1, 4096, 8000)
	if err := tryPut(d, s, content(s, 1)); err == nil {
		t.Error("a shard was stored in a directory that was emptied")
	}
	wantPromptClose(t, d)
	if names, err := os.ReadDir(cfg.Path); err != nil || len(names) > 0 {
		t.Errorf("the directory holds %v (%v)", names, err)
	}
}

// An operation may hit a missing file before the periodic check notices that the drive was deleted.
func TestMissingFileErrorReportsDeletedDrive(t *testing.T) {
	t.Parallel()
	cfg := testConfig(filepath.Join(vfstest.MemoryDir(t), "drive"))
	d := open(t, cfg)
	defer wantPromptClose(t, d)
	check(t, os.RemoveAll(cfg.Path))
	d.space.invalidate()
	_ = d.failIfLowOnSpace()
	if why := d.Status().Reason; !strings.Contains(why, "drive files are missing") {
		t.Errorf("reason: %s", why)
	}
}

// Neither a deleted lock file nor a shortage of file descriptors means that the drive is gone.
func TestHealthyDriveStaysInService(t *testing.T) {
	t.Parallel()
	faulty := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.FS = faulty
	d := open(t, cfg)
	defer closeDrive(t, d)
	check(t, os.Remove(filepath.Join(cfg.Path, lockName)))
	d.checkPresence()
	faulty.SetFaults(func(c vfs.Call) vfs.Fault {
		if filepath.Base(c.Path) == identityName {
			return vfs.Fault{Err: &fs.PathError{Op: "open", Path: c.Path, Err: syscall.EMFILE}}
		}
		return vfs.Fault{}
	})
	d.checkPresence()
	faulty.SetFaults(nil)
	if err := d.Failed(); err != nil {
		t.Error(err)
	}
}
