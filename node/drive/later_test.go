package drive

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/internal/vfs/vfstest"
	"holdfast/node"
)

// testTimeout keeps a failing test from waiting forever.
const aMinute = time.Minute

// createLargeTable writes a table with many blocks to the drive's database and returns its path.
func withRecords(t *testing.T, cfg Config) string {
	t.Helper()
	d := open(t, cfg)
	txn := d.KV().Begin(true)
	for n := range 1000 {
		if err := txn.Set(fmt.Appendf(nil, "g%05d", n), make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	if err := txn.Commit(); err != nil {
		t.Fatal(err)
	}
	closeDrive(t, d)
	tables, err := filepath.Glob(d.path(badgerName + "/*.sst"))
	if err != nil || len(tables) != 1 {
		t.Fatalf("tables %v: %v", tables, err)
	}
	return tables[0]
}

func flipAt(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	flip(t, f, at)
}

// Startup time must not grow with the stored data. Open must not notice a corrupt block that it
// does not need, but background verification must find it soon afterward.
func TestOpenLeavesTablesUnread(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	flipAt(t, withRecords(t, cfg), 500_000)
	told := make(chan error, 1)
	cfg.OnDamage = func(_ id.Drive, err error) { told <- err }
	d := open(t, cfg)
	if d.Fresh() {
		t.Error("Open has read all of the table")
	}
	select {
	case err := <-told:
		if !kind.Is(err, kind.Damaged) || d.KV().Damage() == nil {
			t.Errorf("reported error = %v, database error = %v", err, d.KV().Damage())
		}
	case <-time.After(aMinute):
		t.Error("the corruption was not detected")
	}
	closeDrive(t, d)
	if d = open(t, cfg); !d.Fresh() {
		t.Error("the damaged database was opened again")
	}
	closeDrive(t, d)
}

// A database that VerifyTables found corrupt must not be reopened.
func TestScrubbedDamageEndsTheDatabase(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	table := withRecords(t, cfg)
	d := open(t, cfg)
	d.stopLater()
	flipAt(t, table, 500_000)
	if err := d.VerifyTables(t.Context()); !kind.Is(err, kind.Damaged) {
		t.Errorf("VerifyTables says %v", err)
	}
	closeDrive(t, d)
	if d = open(t, cfg); !d.Fresh() {
		t.Error("the damaged database was opened again")
	}
	closeDrive(t, d)
}

// Badger itself would dereference a nil pointer or silently skip the table.
func TestDamagedIndexEndsNoProcess(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	table := withRecords(t, cfg)
	info, err := os.Stat(table)
	if err != nil {
		t.Fatal(err)
	}
	flipAt(t, table, info.Size()-100)
	d := open(t, cfg)
	if !d.Fresh() {
		t.Error("the damaged database was opened")
	}
	closeDrive(t, d)
}

// After a clean shutdown, Open reads only the last segment of the shard log.
func TestStartReadsLittleOfTheLog(t *testing.T) {
	t.Parallel()
	read := func(shards int) (bytes int64) {
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		cfg := config(vfstest.MemoryDir(t))
		cfg.FS, cfg.SegmentBytes = faulty, 64<<10
		d := open(t, cfg)
		for n := range shards {
			s := spec(n, 4096, 4000)
			put(t, d, s, content(s, 1))
		}
		closeDrive(t, d)
		faulty.Decide(func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				bytes += int64(c.Len)
			}
			return vfs.Fault{}
		})
		d = open(t, cfg)
		faulty.Decide(nil)
		closeDrive(t, d)
		return bytes
	}
	if few, many := read(20), read(400); many > few+2*64<<10 {
		t.Errorf("Open reads %d bytes with 20 shards, and %d with 400", few, many)
	}
}

// The sweep must keep acknowledged shards, whether written before the crash or after the restart.
func TestUnfinishedUploadsAreSweptLater(t *testing.T) {
	t.Parallel()
	cfg := config(vfstest.MemoryDir(t))
	cfg.BlobBytes = 5000
	d := open(t, cfg)
	before, after := spec(1, 4096, 8000), spec(2, 4096, 8000)
	put(t, d, before, content(before, 1))
	w, err := d.Create(context.Background(), spec(3, 4096, 8000))
	if err == nil {
		err = w.WriteBlock(context.Background(), node.AllocBlock(4096), node.SumOf(node.AllocBlock(4096)))
	}
	if err != nil {
		t.Fatal(err)
	}
	files := func(d *Drive) (n int) {
		if err := d.blobs.Numbers(func(uint64) error { n++; return nil }); err != nil {
			t.Fatal(err)
		}
		return n
	}
	d.gc.stop()
	cfg.Path = filepath.Join(vfstest.MemoryDir(t), "drive")
	copyDrive(t, d.cfg.Path, cfg.Path, noMemtables)
	w.Abort()
	closeDrive(t, d)
	d = open(t, cfg)
	put(t, d, after, content(after, 1))
	d.later.work.Wait()
	wantAll(t, d, []node.Spec{before, after})
	closeDrive(t, d)
	if n := files(d); n != 2 {
		t.Errorf("%d files are left of 2 shards and an upload that was cut off", n)
	}
	d = open(t, cfg)
	defer closeDrive(t, d)
	wantAll(t, d, []node.Spec{before, after})
}
