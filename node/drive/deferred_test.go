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
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// testTimeout keeps a failing test from waiting forever.
const testTimeout = time.Minute

// createLargeTable writes a table with many blocks to the drive's database and returns its path.
func createLargeTable(t *testing.T, cfg Config) string {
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

func flipFileByte(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	flipByte(t, f, at)
}

// Startup time must not grow with the stored data. Open must not notice a corrupt block that it
// does not need, but background verification must find it soon afterward.
func TestOpenDefersTableVerification(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	flipFileByte(t, createLargeTable(t, cfg), 500_000)
	reported := make(chan error, 1)
	cfg.OnReopenNeeded = func(_ id.Drive, err error) { reported <- err }
	d := open(t, cfg)
	if d.fresh {
		t.Error("Open has read all of the table")
	}
	select {
	case cfg.Suspect = <-reported:
		if !kind.Is(cfg.Suspect, kind.Corrupt) || d.IsVerified() {
			t.Errorf("reported error = %v, verified = %t", cfg.Suspect, d.IsVerified())
		}
	case <-time.After(testTimeout):
		t.Error("the corruption was not detected")
	}
	closeDrive(t, d)
	if d = open(t, cfg); !d.fresh {
		t.Error("the damaged database was opened again")
	}
	closeDrive(t, d)
}

// Badger itself would dereference a nil pointer or silently skip the table.
func TestCorruptTableIndexDoesNotCrash(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	table := createLargeTable(t, cfg)
	info, err := os.Stat(table)
	if err != nil {
		t.Fatal(err)
	}
	flipFileByte(t, table, info.Size()-100)
	d := open(t, cfg)
	if !d.fresh {
		t.Error("the damaged database was opened")
	}
	closeDrive(t, d)
}

// After a clean shutdown, Open reads only the last segment of the shard log.
func TestOpenReadsOnlyLogTail(t *testing.T) {
	t.Parallel()
	read := func(shards int) (bytes int64) {
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		cfg := testConfig(vfstest.MemoryDir(t))
		cfg.FS, cfg.SegmentBytes = faulty, 64<<10
		d := open(t, cfg)
		for n := range shards {
			s := testSpec(n, 4096, 4000)
			put(t, d, s, content(s, 1))
		}
		closeDrive(t, d)
		faulty.SetFaults(func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				bytes += int64(c.Len)
			}
			return vfs.Fault{}
		})
		d = open(t, cfg)
		faulty.SetFaults(nil)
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
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.BlobBytes = 5000
	d := open(t, cfg)
	before, after := testSpec(1, 4096, 8000), testSpec(2, 4096, 8000)
	put(t, d, before, content(before, 1))
	w, err := d.Create(context.Background(), testSpec(3, 4096, 8000))
	if err == nil {
		err = w.WriteBlock(context.Background(), node.AllocBlock(4096), node.Checksum(node.AllocBlock(4096)))
	}
	if err != nil {
		t.Fatal(err)
	}
	files := func(d *Drive) (n int) {
		if err := d.blobs.ForEachFile(func(uint64) error { n++; return nil }); err != nil {
			t.Fatal(err)
		}
		return n
	}
	d.gc.stop()
	cfg.Path = filepath.Join(vfstest.MemoryDir(t), "drive")
	copyDrive(t, d.cfg.Path, cfg.Path, skipMemtables)
	w.Abort()
	closeDrive(t, d)
	d = open(t, cfg)
	put(t, d, after, content(after, 1))
	d.deferred.work.Wait()
	wantShards(t, d, []node.Spec{before, after})
	closeDrive(t, d)
	if n := files(d); n != 2 {
		t.Errorf("%d files are left of 2 shards and an upload that was cut off", n)
	}
	d = open(t, cfg)
	defer closeDrive(t, d)
	wantShards(t, d, []node.Spec{before, after})
}
