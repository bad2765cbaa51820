package drive

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
)

// Badger would retry the fsync, although the kernel has already dropped the dirty pages.
func TestBadgerFsyncFailureTakesDriveOffline(t *testing.T) {
	t.Parallel()
	d := open(t, testConfig(vfstest.MemoryDir(t)))
	log := d.db.Badger().Opts().Logger
	log.Errorf("error flushing memtable to disk: %v, retrying", y.Wrap(fmt.Errorf("a table: %w", syscall.ENOMEM), "while"))
	if err := d.Failed(); err != nil {
		t.Fatalf("a transient system error took the drive offline: %v", err)
	}
	var flusher sync.WaitGroup // the logger ends this goroutine
	flusher.Go(func() {
		log.Errorf("error flushing memtable to disk: %v, retrying", y.Wrapf(syscall.EIO, "while calling msync on %s", "a table"))
		t.Error("the flush would be retried")
	})
	flusher.Wait()
	wantOffline(t, d)
	_ = waitClosed(d)
}

// Badger logs an error every second once the drive has disappeared.
func TestBadgerRetriesAreLoggedOnce(t *testing.T) {
	t.Parallel()
	var logs bytes.Buffer
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.Logger = slog.New(slog.NewTextHandler(&logs, nil))
	d := open(t, cfg)
	log := d.db.Badger().Opts().Logger
	for n := range 5 {
		log.Errorf("error flushing memtable to disk: %v, retrying", fmt.Errorf("table %d is not there", n))
		log.Errorf("another matter")
	}
	closeDrive(t, d)
	for _, what := range []string{"flushing memtable", "another matter"} {
		if n := strings.Count(logs.String(), what); n != 1 {
			t.Errorf("%q was logged %d times", what, n)
		}
	}
}

func TestSystemErrorIsNotCorruption(t *testing.T) {
	t.Parallel()
	for _, e := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EACCES, syscall.ENOSPC, syscall.EIO} {
		if !isSystemError(y.Wrapf(fmt.Errorf("open a table: %w", e), "While opening memtable: %s", "00001.mem")) {
			t.Errorf("%s is treated as corruption", e)
		}
	}
	for _, err := range []error{
		nil, y.Wrapf(syscall.ENOENT, "Opening file"), y.Wrap(syscall.EINVAL, "map it"), errors.New("manifest has bad magic"),
		// corruption that was detected by a read
		kind.New(kind.Corrupt, "a block cannot be read: %s", syscall.EIO.Error()),
	} {
		if isSystemError(err) {
			t.Errorf("%v is treated as a system error", err)
		}
	}
}

// Badger opens its files after the drive's own, so it can hit a system error that the drive did
// not.
func TestDatabaseIsKeptAfterSystemErrorOnOpen(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	d := open(t, cfg)
	s := testSpec(1, 4096, 8000)
	put(t, d, s, content(s, 1))
	closeDrive(t, d)
	registry := filepath.Join(d.path(badgerName), badger.KeyRegistryFileName)
	check(t, os.Rename(registry, registry+".kept"))
	check(t, os.Mkdir(registry, 0o700)) // even root cannot open a directory as a file
	if d, err := Open(t.Context(), cfg); err == nil {
		_ = waitClosed(d)
		t.Fatal("Open succeeded, want an error")
	}
	check(t, os.Remove(registry))
	check(t, os.Rename(registry+".kept", registry))
	d = open(t, cfg)
	defer closeDrive(t, d)
	if d.fresh {
		t.Error("the database was replaced")
	}
	wantShard(t, d, s, content(s, 1))
}

// The quarantined database may hold the last copy of some metadata.
func TestEmptyDatabaseDoesNotReplaceQuarantinedOne(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	d := open(t, cfg)
	s := testSpec(1, 4096, 8000)
	put(t, d, s, content(s, 1))
	closeDrive(t, d)
	corruptManifest := func(dir string) {
		check(t, os.WriteFile(filepath.Join(dir, badgerName, badger.ManifestFilename), []byte("no manifest"), 0o600))
	}
	corruptManifest(cfg.Path)
	d = open(t, cfg)
	d = crashAndCorrupt(t, d, corruptManifest) // the new database has no tables yet
	defer closeDrive(t, d)
	if !d.fresh {
		t.Error("a database without a manifest was opened")
	}
	if tables, err := filepath.Glob(d.path(badgerName) + ".damaged/*.sst"); err != nil || len(tables) == 0 {
		t.Errorf("the tables that were moved aside are gone: %v", err)
	}
	wantShard(t, d, s, content(s, 1))
}
