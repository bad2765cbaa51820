//go:build integration

package drive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
)

const recordBytes = 8000

// setRecord commits record n, or its deletion if value is nil. The keys are scattered.
func setRecord(d *Drive, n int, value []byte) error {
	txn := d.KV().Begin(true)
	defer txn.Discard()
	if value == nil {
		return errors.Join(txn.Delete(recordKey(n)), txn.Commit())
	}
	return errors.Join(txn.Set(recordKey(n), value), txn.Commit())
}

func recordKey(n int) []byte { return fmt.Appendf(nil, "g%08x", uint32(n)*0x9e3779b9) }

func wantRecord(t *testing.T, d *Drive, n int, exists bool) {
	t.Helper()
	txn := d.KV().Begin(false)
	defer txn.Discard()
	if item, err := txn.Get(recordKey(n)); err != nil || (item != nil) != exists {
		t.Fatalf("record %d: found %v, want %v; error %v", n, item != nil, exists, err)
	}
}

func tableFileBytes(d *Drive) (n int64) {
	paths, _ := filepath.Glob(filepath.Join(d.path(badgerName), "*.sst"))
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			n += info.Size()
		}
	}
	return n
}

func pollUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timeout: " + what)
		}
	}
}

func TestDeletedRecordsAreCompactedWhenSpaceIsShort(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		records int
		// pinned causes the deletions to be compacted while an open transaction still needs the
		// deleted values.
		pinned bool
	}{"only level 0": {800, false}, "several levels": {4000, false}, "garbage in the last level": {4000, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			records := tt.records
			cfg := testConfig(vfstest.MemoryDir(t))
			cfg.MemTableBytes = minMemTable
			c := useFakeSpaceFS(t, &cfg)
			d := open(t, cfg)
			for n := range records {
				check(t, setRecord(d, n, make([]byte, recordBytes)))
			}
			reader := d.KV().Begin(false)
			for n := range records {
				if n%4 != 0 {
					check(t, setRecord(d, n, nil))
				}
			}
			if tt.pinned {
				for range 20 { // more tables than level 0 can hold
					check(t, d.KV().FillMemtable())
				}
			}
			reader.Discard()
			c.free.Store(cfg.ReserveBytes - 1)
			live := int64(records / 4 * recordBytes)
			pollUntil(t, "the tables did not shrink", func() bool { return tableFileBytes(d) < 2*live })
			closeDrive(t, d)
			d = open(t, cfg)
			defer closeDrive(t, d)
			for n := range records {
				wantRecord(t, d, n, n%4 == 0)
			}
		})
	}
}

func TestOpenWithoutSpaceRemovesUnusedTables(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	c := useFakeSpaceFS(t, &cfg)
	d := open(t, cfg)
	check(t, setRecord(d, 1, []byte("kept")))
	closeDrive(t, d)
	unused := filepath.Join(cfg.Path, badgerName, "000099.sst")
	check(t, os.WriteFile(unused, []byte("output of an interrupted compaction"), 0o600))
	c.free.Store(1 << 20)
	if _, err := Open(t.Context(), cfg); !kind.Is(err, kind.Full) {
		t.Fatalf("Open without space: %v", err)
	}
	if _, err := os.Stat(unused); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the unused table was not removed: %v", err)
	}
	c.free.Store(1 << 30)
	d = open(t, cfg)
	defer closeDrive(t, d)
	wantRecord(t, d, 1, true)
}
