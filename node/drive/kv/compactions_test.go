package kv

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/kind"
)

// createLevel0Dir creates a database with three overlapping tables in level 0.
func createLevel0Dir(t *testing.T) (string, model) {
	dir, m, rng := t.TempDir(), model{}, rand.New(rand.NewPCG(1, 1))
	for range 3 {
		d := openDBWithOptions(t, manualOptions(dir))
		m.applyRandomWrites(t, d, rng, 30)
		must(t, d.Close())
	}
	return dir, m
}

// onMessage is a logger that calls f after each debug message with the given format.
type onMessage struct {
	nopLogger
	format string
	f      func()
}

func (l onMessage) Debugf(format string, _ ...any) {
	if format == l.format {
		l.f()
	}
}

// flattenUntilFailure compacts all tables, and stops if the database fails.
func flattenUntilFailure(d *DB) error { return errors.Join(d.flattenWhile(d.Err), d.Err()) }

func TestFailedCompactionIsRolledBack(t *testing.T) {
	t.Parallel()
	// Each function is called once to cause a fault during the compaction, and once to undo it.
	for want, toggleFault := range map[string]func(t *testing.T, dir string){
		"wrote only": func(t *testing.T, dir string) {
			if path := table.NewFilename(5, dir); os.Mkdir(path, 0o700) != nil {
				os.Remove(path)
			}
		},
		"read only": func(t *testing.T, dir string) { flipByte(t, table.NewFilename(3, dir), 120_000) },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			dir, m := createLevel0Dir(t)
			log := onMessage{format: logFormatTable, f: sync.OnceFunc(func() { toggleFault(t, dir) })}
			var reported error
			d := openDBWithConfig(t, Config{
				Options: manualOptions(dir).WithBaseTableSize(32 << 10).WithLogger(log), OnFailure: func(err error) { reported = err },
			})
			mustUpdate(t, d, func(txn *Txn) error { return txn.Set([]byte("unflushed"), nil) })
			if err := flattenUntilFailure(d); !kind.Is(err, kind.Unavailable) || reported == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the compaction returned %v, and reported %v", err, reported)
			}
			toggleFault(t, dir)
			crashed := cloneDir(t, dir)
			must(t, os.Remove(filepath.Join(crashed, "00001"+logSuffix)))
			must(t, d.Close())
			for _, at := range []string{crashed, dir} {
				d = openDBWithOptions(t, manualOptions(at))
				must(t, errors.Join(m.check(t, d), flattenUntilFailure(d), m.check(t, d)))
			}
			txn := d.Begin(false)
			defer txn.Discard()
			if item, err := txn.Get([]byte("unflushed")); item == nil {
				t.Errorf("Close lost the memtable: %v", err)
			}
		})
	}
}

func TestDamagedTablePausesCompactionsButNotWrites(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	path := table.NewFilename(3, dir)
	flipByte(t, path, 5000)
	o := manualOptions(dir).WithNumCompactors(2).WithNumLevelZeroTablesStall(4)
	d := openDBWithOptions(t, o)
	for range 3 { // beyond the usual limit of level 0
		must(t, d.FillMemtable())
	}
	must(t, d.Close())

	damage := make(chan error, 100)
	d = openDBWithConfig(t, Config{Options: o, OnDamage: func(err error) { damage <- err }})
	if err := <-damage; !isCorruption(err) {
		t.Errorf("reported %v, want kind.Corrupt", err)
	}
	flipByte(t, path, 5000)
	must(t, d.waitFor("compact the restored table", d.hasTablesBelowLevel0))
	must(t, m.check(t, d))
}

func TestCompactionOfDuplicateTablesSucceeds(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	b, err := os.ReadFile(table.NewFilename(3, dir))
	must(t, errors.Join(err, os.WriteFile(table.NewFilename(4, dir), b, 0o600)))
	must(t, writeManifest(dir, map[uint64]int{1: 0, 2: 0, 3: 0, 4: 0}))
	d := openDBWithOptions(t, manualOptions(dir))
	must(t, errors.Join(flattenUntilFailure(d), m.check(t, d)))
}

func TestCloseAbandonsCompactionThatWaitsForSpace(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	before, waiting := tablePaths(t, dir), make(chan struct{})
	notify := sync.OnceFunc(func() { close(waiting) })
	log := NewCompactions(nopLogger{}, func(int64) error { notify(); return errors.New("full") }, nil)
	d := openDBWithConfig(t, Config{Options: manualOptions(dir).WithNumCompactors(2), Compactions: log})
	<-waiting
	must(t, d.Close())
	if after := tablePaths(t, dir); !slices.Equal(after, before) {
		t.Errorf("the tables are %v, want %v", after, before)
	}
	must(t, m.check(t, openDB(t, dir)))
}

func TestFailingFlushBlocksNeitherCommitsNorClose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := openDB(t, dir)
	for id := range uint64(200) { // directories keep Badger from creating its tables
		must(t, os.Mkdir(table.NewFilename(id, dir), 0o700))
	}
	for {
		if _, err := d.waitForSpace(1, 100*time.Millisecond); kind.Is(err, kind.Unavailable) {
			break
		}
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(1), make([]byte, 50<<10)) })
	}
	if err := d.Close(); err == nil || d.FlushedVersion() != 0 {
		t.Errorf("Close = %v and FlushedVersion = %d, although nothing was flushed", err, d.FlushedVersion())
	}
}

// Badger is left without a memtable, and crashes in the next read or commit.
func TestFailureToCreateMemtableDisablesDatabase(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	d := openDBWithOptions(t, manualOptions(dir))
	log := filepath.Join(dir, "00002"+logSuffix)
	must(t, os.Mkdir(log, 0o700))
	get, scan, write := d.Begin(false), d.Begin(false), d.Begin(true)
	must(t, write.Set(testKey(1), nil))
	fillErr := d.FillMemtable()
	_, getErr := get.Get(testKey(1))
	scan.Iterate(nil).Close()
	for n, err := range []error{fillErr, getErr, scan.Err(), write.Commit()} {
		if !kind.Is(err, kind.Unavailable) || isDamage(err) {
			t.Errorf("operation %d: %v, want kind.Unavailable", n, err)
		}
	}
	get.Discard()
	scan.Discard()
	write.Discard()
	must(t, errors.Join(d.Close(), os.Remove(log)))
	must(t, m.check(t, openDB(t, dir)))
}
