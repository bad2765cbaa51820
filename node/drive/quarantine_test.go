package drive

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node/drive/kv"
)

func TestDatabaseIsSetAsideOnlyWithApproval(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	dir := filepath.Join(cfg.Path, badgerName)
	for n, damage := range []func(table string) error{
		func(table string) error { return os.Truncate(table, 500_000) },
		func(string) error { return os.Remove(filepath.Join(dir, badger.ManifestFilename)) },
		func(string) error { return os.WriteFile(filepath.Join(dir, kv.CorruptionMarkerName), nil, 0o600) },
	} {
		table := createLargeTable(t, cfg)
		if err := damage(table); err != nil {
			t.Fatal(err)
		}
		unapproved := cfg
		unapproved.CheckDispensable = nil
		if _, err := Open(t.Context(), unapproved); !errors.Is(err, ErrIndispensable) {
			t.Fatalf("damage %d: Open without approval returned %v", n, err)
		}
		if _, err := os.Stat(table); err != nil {
			t.Fatalf("damage %d: %v", n, err)
		}
		d := open(t, cfg)
		if kept, _ := filepath.Glob(dir + ".damaged*/*.sst"); len(kept) != n+1 || len(d.Quarantined()) != n+1 {
			t.Errorf("damage %d: tables %v remain in %v, want %d", n, kept, d.Quarantined(), n+1)
		}
		closeDrive(t, d)
		os.RemoveAll(dir)
	}
}

func TestIndispensableDatabaseServesIntactBlocks(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	flipFileByte(t, createLargeTable(t, cfg), 500_000)
	cfg.CheckDispensable, cfg.Suspect = nil, errBadSector
	d := open(t, cfg)
	defer d.Close()
	txn := d.KV().Begin(false)
	defer txn.Discard()
	if _, err := txn.Get([]byte("g00001")); err != nil || !errors.Is(d.KeptDamage(), ErrIndispensable) {
		t.Errorf("read error: %v; kept damage: %v", err, d.KeptDamage())
	}
}

func TestOnlyPersistentReadErrorIsDamage(t *testing.T) {
	for name, c := range map[string]struct {
		failures int
		diskErr  error
		want     bool
	}{
		"transient":  {rereads, nil, false},
		"outage":     {100, syscall.EIO, false},
		"bad sector": {100, nil, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewFaulty(vfs.OS{}, func(vfs.Call) vfs.Fault { return vfs.Fault{Err: c.diskErr} })
			d := &Drive{log: slog.New(slog.DiscardHandler), cfg: Config{FS: disk, Path: vfstest.MemoryDir(t)}}
			err := d.readConfirmed(t.Context(), func() error {
				if c.failures--; c.failures >= 0 {
					return vfs.ErrUnreadable
				}
				return nil
			})
			if IsDamage(err) != c.want {
				t.Errorf("%s: IsDamage(%v) = %t", name, err, !c.want)
			}
		})
	}
}

func TestDamagedIndexBlockFailsOnlyItsShards(t *testing.T) {
	t.Parallel()
	const shards, writers = 2000, 8
	cfg := testConfig(vfstest.MemoryDir(t))
	d := open(t, cfg)
	var writing sync.WaitGroup
	for w := range writers {
		writing.Go(func() {
			for n := w; n < shards; n += writers {
				s := testSpec(n+1, 4096, 100)
				put(t, d, s, content(s, 1))
			}
		})
	}
	writing.Wait()
	closeDrive(t, d)
	tables, _ := filepath.Glob(filepath.Join(cfg.Path, badgerName, "*.sst"))
	info, err := os.Stat(tables[0])
	check(t, err)
	flipFileByte(t, tables[0], info.Size()/2)

	cfg.CheckDispensable, cfg.Suspect = nil, errBadSector
	d = open(t, cfg)
	defer d.Close()
	failed := 0
	for n := range shards {
		if _, err := tryRead(d, testSpec(n+1, 4096, 100)); kind.Is(err, kind.Unavailable) {
			failed++
		} else {
			check(t, err)
		}
	}
	if failed == 0 || failed > shards/10 || d.Failed() != nil {
		t.Errorf("%d of %d shards are unreadable; drive failure: %v", failed, shards, d.Failed())
	}
}

func TestDeleteIsRejectedWhileShardsAreKept(t *testing.T) {
	cfg := testConfig(t.TempDir())
	cfg.KeepShards = func(id.Drive) bool { return true }
	d := open(t, cfg)
	defer closeDrive(t, d)
	if err := d.Delete(t.Context(), nil); !kind.Is(err, kind.Conflict) {
		t.Errorf("Delete = %v", err)
	}
}
