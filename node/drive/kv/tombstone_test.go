package kv

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/testsupport/slowtest"
)

// A tombstone may only be dropped when no lower level holds an older version of its key. Otherwise
// the deleted key reappears after a restart.
func TestDeletionsSurviveCompactionAndReopen(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	rng, m, dir := rand.New(rand.NewPCG(11, 12)), model{}, t.TempDir()
	o := smallTableOptions(dir).WithBaseTableSize(32 << 10).WithBaseLevelSize(64 << 10).WithLevelSizeMultiplier(2) // many levels
	d := openDBWithOptions(t, o)
	for n := range scaleForShort(32) {
		m.applyRandomWrites(t, d, rng, 10)
		from := rng.IntN(1800)
		mustUpdate(t, d, func(txn *Txn) error { // delete adjacent keys, so that entire blocks contain only tombstones
			var errs []error
			for k := from; k < from+200; k++ {
				delete(m, string(testKey(k)))
				errs = append(errs, txn.Delete(testKey(k)))
			}
			return errors.Join(errs...)
		})
		if err := d.Close(); err != nil { // flushes the memtable to level 0
			t.Fatal(err)
		}
		d = openDBWithOptions(t, o)
		if n%8 == 7 {
			// use one worker, because Compactions cannot tell several Flatten workers apart
			if err := d.Badger().Flatten(1); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.check(t, d); err != nil {
			t.Fatal(err)
		}
	}
}

// A compaction may drop tombstones that are missing from a stale table set which still holds the
// deleted values.
func TestDeletionsSurviveStaleTableSet(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	dir, m := createPopulatedDir(t)
	d := openDBWithOptions(t, manualOptions(dir).WithNumLevelZeroTablesStall(100))
	close(d.stop) // stop the background refresh
	<-d.stopped
	d.stop = make(chan struct{}) // Close needs an open channel
	flush := func() {            // forces one more memtable flush
		var at uint64
		for tables := d.Badger().Tables(); at == 0 || !slices.ContainsFunc(tables, func(i badger.TableInfo) bool { return i.MaxVersion >= at }); tables = d.Badger().Tables() {
			mustUpdate(t, d, func(txn *Txn) error { return txn.Set([]byte("other"), make([]byte, 50<<10)) })
			if at == 0 {
				txn := d.Begin(false)
				at = txn.ReadTs()
				txn.Discard()
			}
		}
	}
	flush()
	for part := range slices.Chunk(slices.Collect(maps.Keys(m)), 500) { // stay within the transaction size limit
		mustUpdate(t, d, func(txn *Txn) error {
			var errs []error
			for _, k := range part {
				errs = append(errs, txn.Delete([]byte(k)))
			}
			return errors.Join(errs...)
		})
	}
	if err := d.refresh(); err != nil { // the tombstones are still in the memtable
		t.Fatal(err)
	}
	stale := d.acquireTableSet()
	defer d.releaseTableSet(stale)
	for range 6 { // enough tables to trigger a compaction
		flush()
	}
	if err := d.Badger().Flatten(1); err != nil {
		t.Fatal(err)
	}
	clear(m)
	current := d.current // as if the refresh after the compaction had not happened yet
	d.current = stale
	defer func() { d.current = current }()
	if err := m.checkScan(t, d, "key", ""); err != nil {
		t.Fatal(err)
	}
}

// Startup looks up the first key of each range, which may be preceded by millions of tombstones.
func TestFirstKeyOrTombstoneReturnsDeletedKeys(t *testing.T) {
	d := openDB(t, t.TempDir())
	mustUpdate(t, d, func(txn *Txn) error {
		return errors.Join(txn.Set(testKey(1), []byte("x")), txn.Set(testKey(2), []byte("x")), txn.Set([]byte("last"), []byte("x")))
	})
	mustUpdate(t, d, func(txn *Txn) error { return errors.Join(txn.Delete(testKey(1)), txn.Delete(testKey(2))) })
	txn := d.Begin(false)
	defer txn.Discard()
	it := txn.Iterate(nil)
	defer it.Close()
	for _, row := range []struct{ from, want string }{{"", "key00001"}, {"key00002", "key00002"}, {"key1", "last"}, {"m", ""}} {
		if got := it.FirstKeyOrTombstone([]byte(row.from)); string(got) != row.want {
			t.Errorf("first key at or after %q = %q, want %q", row.from, got, row.want)
		}
	}
	if it.Valid() {
		t.Error("the iterator is still positioned at a key")
	}
}
