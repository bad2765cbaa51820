package kv

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/testsupport/slowtest"
)

// DB maps memory over a pinned memtable log and reads pinned tables. If Badger unmapped them
// anyway, DB would access whatever had reused those addresses.
func TestPinKeepsLogsAndTables(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	dir, _ := createPopulatedDir(t)
	d := openDB(t, dir)
	kept := []string{filepath.Join(dir, "00001"+logSuffix), tablePaths(t, dir)[0]}
	there := func() (n int) {
		for _, path := range kept {
			if info, err := os.Stat(path); err == nil && info.Size() > 0 {
				n++
			}
		}
		return n
	}
	set := d.acquireTableSet()
	must(t, d.withPinnedMemtables(func() error {
		for n := range 200 { // 10 MB, in memtables of 1 MiB
			mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(n), make([]byte, 50<<10)) })
		}
		if err := d.Badger().Flatten(1); err != nil {
			t.Fatal(err)
		}
		if n := there(); n != len(kept) {
			t.Errorf("the pins keep only %d of %v; redirectToMemory (sink_linux.go) and refresh (db.go) require all of them", n, kept)
		}
		return nil
	}))
	d.releaseTableSet(set)
	for end := time.Now().Add(time.Minute); there() > 0; time.Sleep(refreshInterval / 10) {
		if time.Now().After(end) {
			t.Fatalf("of %v, %d still exist although nothing pins them", kept, there())
		}
	}
}
