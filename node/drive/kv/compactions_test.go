package kv

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/testsupport/slowtest"
)

// Badger continues without the table and deletes the compaction's input.
func TestMissingCompactionOutputIsDetected(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	dir, m := createPopulatedDir(t)
	d := openDB(t, dir)
	next := uint64(0)
	for _, p := range d.tableLayout() {
		next = max(next, p.id+1)
	}
	for n := next + 2; n < next+300; n += 3 { // directories keep Badger from creating these tables
		if err := os.Mkdir(table.NewFilename(n, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	rng := rand.New(rand.NewPCG(8, 8))
	for end := time.Now().Add(time.Minute); d.CorruptionErr() == nil; m.writeIgnoringCorruption(t, d, rng) {
		if time.Now().After(end) {
			t.Fatalf("the missing table was not detected; tables: %v", d.tableLayout())
		}
	}
	t.Log(d.CorruptionErr())
}

// Badger truncates their files, so they can no longer be verified.
func TestTablesCompactedDuringOpenAreNotCorruption(t *testing.T) {
	dir, m := createPopulatedDir(t)
	var numbers []uint64
	for _, name := range tablePaths(t, dir) {
		n, _ := table.ParseFileID(name)
		numbers = append(numbers, n)
	}
	tables, err := OpenTables(t.Context(), dir, numbers)
	if err != nil {
		t.Fatal(err)
	}
	b, err := badger.Open(smallTableOptions(dir).WithLogger(nopLogger{}).WithNumLevelZeroTables(1))
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Flatten(1); err != nil {
		t.Fatal(err)
	}
	d, err := New(Config{Badger: b, Dir: dir, Tables: tables})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if tables := b.Tables(); slices.ContainsFunc(tables, func(i badger.TableInfo) bool { return i.ID == numbers[0] }) {
		t.Fatalf("nothing was compacted: %v", tables)
	}
	if err := errors.Join(d.CorruptionErr(), m.check(t, d)); err != nil {
		t.Error(err)
	}
}

// writeIgnoringCorruption commits random writes, and tolerates a failure caused by corruption.
func (m model) writeIgnoringCorruption(t *testing.T, d *DB, rng *rand.Rand) {
	t.Helper()
	txn := d.Begin(true)
	defer txn.Discard()
	for range 50 {
		if err := txn.Set(testKey(rng.IntN(2000)), make([]byte, 300)); err != nil {
			t.Fatal(err)
		}
	}
	if err := txn.Commit(); err != nil && d.CorruptionErr() == nil {
		t.Fatal(err)
	}
}
