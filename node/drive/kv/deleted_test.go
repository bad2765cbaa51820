package kv

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/slowtest"
)

// TestDeletedKeysStayDeletedThroughCompactionsAndReopens: a deletion may go from a level only when nothing older of its
// key is left below. Databases have dropped it too early, and what was deleted was there again after the next start.
func TestDeletedKeysStayDeletedThroughCompactionsAndReopens(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	rng, m, dir := rand.New(rand.NewPCG(11, 12)), model{}, t.TempDir()
	o := smallTables(dir).WithBaseTableSize(32 << 10).WithBaseLevelSize(64 << 10).WithLevelSizeMultiplier(2) // many levels
	d := openedAs(t, o)
	for n := range few(32) {
		m.churn(t, d, rng, 10)
		from := rng.IntN(1800)
		write(t, d, func(txn *Txn) error { // a run of neighbours, so that whole blocks hold nothing but deletions
			var errs []error
			for k := from; k < from+200; k++ {
				delete(m, string(key(k)))
				errs = append(errs, txn.Delete(key(k)))
			}
			return errors.Join(errs...)
		})
		if err := d.Close(); err != nil { // what is in memory becomes a table of the first level
			t.Fatal(err)
		}
		d = openedAs(t, o)
		if n%8 == 7 {
			if err := d.Badger().Flatten(1); err != nil { // of more than one worker Compactions could not tell which has ended
				t.Fatal(err)
			}
		}
		if err := m.check(t, d); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDeletedKeysStayDeletedWhileTheTablesAreNotLookedAt: a compaction may drop deletions that the tables of a set do not
// have, and these have the keys still.
func TestDeletedKeysStayDeletedWhileTheTablesAreNotLookedAt(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	dir, m := filled(t)
	d := opened(t, dir)
	close(d.stop) // the test looks itself
	<-d.stopped
	d.stop = make(chan struct{}) // for Close
	flush := func() {            // a memtable more becomes a table
		var at uint64
		for tables := d.Badger().Tables(); at == 0 || !slices.ContainsFunc(tables, func(i badger.TableInfo) bool { return i.MaxVersion >= at }); tables = d.Badger().Tables() {
			write(t, d, func(txn *Txn) error { return txn.Set([]byte("other"), make([]byte, 50<<10)) })
			if at == 0 {
				txn := d.Begin(false)
				at = txn.ReadTs()
				txn.Discard()
			}
		}
	}
	flush()
	for part := range slices.Chunk(slices.Collect(maps.Keys(m)), 500) { // a transaction takes no more
		write(t, d, func(txn *Txn) error {
			var errs []error
			for _, k := range part {
				errs = append(errs, txn.Delete([]byte(k)))
			}
			return errors.Join(errs...)
		})
	}
	if err := d.refresh(); err != nil { // the deletions are in memory
		t.Fatal(err)
	}
	for range 6 { // so many that they are compacted
		flush()
	}
	if err := d.Badger().Flatten(1); err != nil {
		t.Fatal(err)
	}
	clear(m)
	if err := m.walk(t, d, "key", ""); err != nil {
		t.Fatal(err)
	}
}

// TestKnownPassesNoDeletedKey: a start looks for the first key of each range, and there may be millions of deleted ones before it.
func TestKnownPassesNoDeletedKey(t *testing.T) {
	d := opened(t, t.TempDir())
	write(t, d, func(txn *Txn) error {
		return errors.Join(txn.Set(key(1), []byte("x")), txn.Set(key(2), []byte("x")), txn.Set([]byte("last"), []byte("x")))
	})
	write(t, d, func(txn *Txn) error { return errors.Join(txn.Delete(key(1)), txn.Delete(key(2))) })
	txn := d.Begin(false)
	defer txn.Discard()
	it := txn.Iterate(nil)
	defer it.Close()
	for _, row := range []struct{ from, want string }{{"", "key00001"}, {"key00002", "key00002"}, {"key1", "last"}, {"m", ""}} {
		if got := it.Known([]byte(row.from)); string(got) != row.want {
			t.Errorf("behind %q there is %q, want %q", row.from, got, row.want)
		}
	}
	if it.Valid() {
		t.Error("the iterator stands on a key")
	}
}
