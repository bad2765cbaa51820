package kv

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// Pending writes must override committed data, in both tables and memtables, while other
// transactions commit.
func TestIteratorSeesPendingWrites(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	rng, m := rand.New(rand.NewPCG(5, 6)), model{}
	d := openDB(t, t.TempDir())
	for range scaleForShort(8) {
		m.applyRandomWrites(t, d, rng, 20)
		mine := maps.Clone(m)
		txn := d.Begin(true)
		m.applyRandomWrites(t, d, rng, 2) // invisible to txn
		for range 20 {
			var errs []error
			for range rng.IntN(30) {
				k := testKey(rng.IntN(2000))
				if rng.IntN(2) == 0 {
					delete(mine, string(k))
					errs = append(errs, txn.Delete(k))
				} else {
					mine[string(k)] = fmt.Sprint(rng.Uint64())
					errs = append(errs, txn.Set(k, []byte(mine[string(k)])))
				}
			}
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
			from := testKey(rng.IntN(2000))
			var want, got []string
			for _, k := range slices.Sorted(maps.Keys(mine)) {
				if k >= string(from) {
					want = append(want, k+"="+mine[k])
				}
			}
			it := txn.Iterate([]byte("key"))
			for it.Seek(from); it.Valid(); it.Next() {
				v, err := it.Item().ValueCopy(nil)
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, string(it.Item().Key())+"="+string(v))
			}
			it.Close()
			if txn.Err() != nil || !slices.Equal(got, want) {
				t.Fatalf("from %s there are %d keys, want %d; %v", from, len(got), len(want), txn.Err())
			}
		}
		txn.Discard() // keeps only the other transactions' writes
	}
}

// Replicas put thousands of commands into one transaction, and many of them need an iterator.
func TestIteratorCostIsIndependentOfPendingWrites(t *testing.T) {
	// a transaction is limited to a fraction of the memtable
	d := openDBWithOptions(t, smallTableOptions(t.TempDir()).WithMemTableSize(16<<20))
	const walks = 200
	cost := func(writes int) uint64 {
		txn := d.Begin(true)
		defer txn.Discard()
		for i := range writes {
			if err := txn.Set(testKey(i), []byte("v")); err != nil {
				t.Fatal(err)
			}
		}
		txn.Iterate(nil).Close() // the first iterator sorts the pending keys
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range walks {
			it := txn.Iterate([]byte("key"))
			if it.Seek(testKey(i)); !it.Valid() || !bytes.Equal(it.Item().Key(), testKey(i)) {
				t.Fatalf("%s is not there", testKey(i))
			}
			it.Close()
			if err := txn.Set(testKey(i), []byte("w")); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / walks
	}
	few, many := cost(300), cost(5000)
	if many > 2*few+1000 {
		t.Errorf("a scan allocates %d bytes after 300 writes, and %d after 5,000", few, many)
	}
	t.Logf("a scan allocates %d bytes after 300 writes, and %d after 5,000", few, many)
}
