package kv

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// If the disk hung, a thread writing to a mapping of it would stall the whole process.
func TestMemtableLogsAreRedirectedToMemory(t *testing.T) {
	dir := t.TempDir()
	d := openDB(t, dir)
	mapped := func() bool {
		maps, err := os.ReadFile("/proc/self/maps")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(maps)) {
			if strings.Contains(line, " rw-s ") && strings.Contains(line, dir) && strings.Contains(line, logSuffix) {
				return true
			}
		}
		return false
	}
	if mapped() {
		t.Error("the first memtable's log is mapped from the disk")
	}
	for n := range 100 { // 5 MB, in memtables of 1 MiB
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(n), make([]byte, 50<<10)) })
		if mapped() {
			t.Fatal("the log of a later memtable is mapped from the disk")
		}
	}
	for n := range 100 {
		txn := d.Begin(false)
		if item, err := txn.Get(testKey(n)); err != nil || item == nil || item.ValueSize() != 50<<10 {
			t.Errorf("key %d: %v, %v", n, item, err)
		}
		txn.Discard()
	}
}

// Otherwise the process's reported memory use would include everything that it ever wrote.
func TestWrittenTablesAreNotResident(t *testing.T) {
	d := openDB(t, t.TempDir())
	for n := range 100 { // 5 MB, in memtables of 1 MiB
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(n), make([]byte, 50<<10)) })
	}
	for end := time.Now().Add(time.Minute); ; time.Sleep(refreshInterval / 10) {
		tables, loaded := residentTableBytes(t, d.cfg.Options.Dir)
		if tables > 0 && loaded < 256<<10 {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("%d bytes of %d tables stay in the memory of the process", loaded, tables)
		}
	}
}

// residentTableBytes returns the number of tables that Badger has mapped, and how many bytes of
// those mappings are resident.
func residentTableBytes(t *testing.T, dir string) (tables, bytes int) {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	table := false
	for line := range strings.Lines(string(maps)) {
		if strings.Contains(line, "-s ") && strings.Contains(line, dir) {
			table = strings.Contains(line, ".sst")
			if table {
				tables++
			}
		} else if size, ok := strings.CutPrefix(line, "Rss:"); ok && table {
			kib, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(size), "kB")))
			if err != nil {
				t.Fatal(err)
			}
			bytes += kib << 10
			table = false
		}
	}
	return tables, bytes
}
