//go:build integration

package server

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/cluster/reopen"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive"
)

// emfileFS fails MkdirAll under path with EMFILE while failures is positive.
type emfileFS struct {
	vfs.FS
	path     string
	failures atomic.Int32
}

func (f *emfileFS) MkdirAll(path string, mode os.FileMode) error {
	if strings.HasPrefix(path, f.path) && f.failures.Add(-1) >= 0 {
		return syscall.EMFILE
	}
	return f.FS.MkdirAll(path, mode)
}

func TestStartRetriesDriveAfterTransientError(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		dir := t.TempDir()
		fs := &emfileFS{FS: vfs.OS{}, path: filepath.Join(dir, "a")}
		cfg := &config{Config: Config{CertsDir: filepath.Join(dir, "certs"), Scheme: erasure.Scheme{K: 1}, Logger: slog.New(slog.DiscardHandler)}}
		cfg.Drive.FS = fs
		for _, name := range names {
			cfg.Data = append(cfg.Data, filepath.Join(dir, name))
		}
		for _, failures := range []int32{0, 2} {
			fs.failures.Store(failures)
			s, err := openStorage(t.Context(), cfg, nil)
			if err != nil {
				t.Fatal(err)
			}
			served := make(chan *drive.Drive, 1)
			s.startReopener(func(d *drive.Drive) { served <- d }, s.localDriveStatuses, s.host.Status)
			if slices.Contains(s.latePaths, fs.path) {
				waitForServedDrive(t, served)
			}
			if left, unopened := fs.failures.Load(), s.unopened.list(); left > 0 || len(unopened) > 0 {
				t.Errorf("%d drives: %d failures left, unopened: %v", len(names), left, unopened)
			}
			if err := s.close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestLateMountIsRetriedAfterTransientError(t *testing.T) {
	st, served := openSingleDriveStorage(t)
	fs := &emfileFS{FS: vfs.OS{}, path: t.TempDir()}
	st.cfg.Drive.FS = fs
	config := st.driveConfig(fs.path)
	config.Create = true
	d, err := drive.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	fs.failures.Store(1)
	if _, err := st.attachLateDrive(t.Context(), st.driveConfig(fs.path)); err == nil || reopen.IsPermanent(err) {
		t.Fatalf("got error %v, want one that is retried", err)
	}
	if _, err := st.attachLateDrive(t.Context(), st.driveConfig(fs.path)); err != nil {
		t.Fatal(err)
	}
	waitForServedDrive(t, served)
}

func TestOtherDrivesOpenWhileOneRebuildsItsIndex(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := &config{Config: Config{CertsDir: filepath.Join(dir, "certs"), Scheme: erasure.Scheme{K: 2, M: 1}, Logger: slog.New(slog.DiscardHandler)}}
	for _, name := range []string{"a", "b", "c"} {
		cfg.Data = append(cfg.Data, filepath.Join(dir, name))
	}
	s, err := openStorage(t.Context(), cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	slow, spec := s.drives[0].Status().Path, node.Spec{Shard: node.Shard{Data: id.Data{1}}, K: 2, M: 1, BlockLen: 4096}
	w, err := s.drives[0].Create(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Commit(t.Context()), s.close(), os.RemoveAll(filepath.Join(slow, "badger"))); err != nil {
		t.Fatal(err)
	}
	allowRead := make(chan struct{})
	cfg.Drive.FS = vfs.NewFaulty(vfs.OS{}, func(call vfs.Call) vfs.Fault {
		if call.Op == vfs.OpRead && strings.HasPrefix(call.Path, filepath.Join(slow, "shards")) {
			return vfs.Fault{Hang: allowRead}
		}
		return vfs.Fault{}
	})
	if s, err = openStorage(t.Context(), cfg, nil); err != nil {
		t.Fatal(err)
	}
	if len(s.drives) != 2 {
		t.Errorf("%d drives are open, want 2", len(s.drives))
	}
	for range 2 { // the first read precedes the replay
		select {
		case allowRead <- struct{}{}:
		case <-time.After(testTimeout):
			t.Fatal("the shard log is not being read")
		}
	}
	if unopened := s.unopened.list(); len(unopened) != 1 || !strings.Contains(unopened[0].Reason, "rebuilding its shard index") {
		t.Errorf("status reports %v", unopened)
	}
	close(allowRead)
	served := make(chan *drive.Drive, 1)
	s.startReopener(func(d *drive.Drive) { served <- d }, s.localDriveStatuses, s.host.Status)
	_, err = waitForServedDrive(t, served).Stat(t.Context(), spec.Shard)
	if err := errors.Join(err, s.close()); err != nil {
		t.Fatal(err)
	}
}
