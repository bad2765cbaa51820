package kv

import (
	"os"
	"sync"
	"sync/atomic"
	"testing"
)

// flushObserver calls onFlush when Badger has started a flush.
type flushObserver struct {
	nopLogger
	onFlush func()
}

func (o flushObserver) Debugf(format string, args ...any) {
	if format == logFormatFlush {
		o.onFlush()
	}
}

func TestSpaceIsReleasedBeforeFlushStarts(t *testing.T) {
	t.Parallel()
	set := func(entries, valueBytes int) func(*testing.T, *DB, int) {
		return func(t *testing.T, d *DB, n int) {
			mustUpdate(t, d, func(txn *Txn) (err error) {
				for i := 0; i < entries && err == nil; i++ {
					err = txn.Set(testKey(n*entries+i), make([]byte, valueBytes))
				}
				return err
			})
		}
	}
	for name, commit := range map[string]func(*testing.T, *DB, int){
		"large values":             set(1, 50<<10),
		"the skiplist fills first": set(500, 1),
		"the log fills first":      set(1, 200),
		"FillMemtable": func(t *testing.T, d *DB, _ int) {
			if err := d.FillMemtable(); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := ballastConfig(t.TempDir())
			var files allocatedFiles
			var allocated, released, flushes atomic.Int64
			cfg.Allocate = func(f *os.File, n int64) error {
				allocated.Store(files.bytes() + n)
				released.Store(0)
				return files.allocate(f, n)
			}
			cfg.Sync = func() { released.Store(allocated.Load() - files.bytes()) }
			b := newBallast(t, cfg)
			log := NewCompactions(flushObserver{onFlush: func() {
				flushes.Add(1)
				if n := released.Load(); n < cfg.MemTableBytes {
					t.Errorf("a flush started with %d bytes released, want at least %d", n, cfg.MemTableBytes)
				}
			}}, func(int64) error { return nil }, b)
			d := openDBWithConfig(t, Config{Options: smallTableOptions(cfg.Dir), Compactions: log})
			defer d.Close()
			for n := 0; flushes.Load() < 3; n++ {
				commit(t, d, n)
			}
		})
	}
}

func newBallast(t *testing.T, cfg BallastConfig) *Ballast {
	t.Helper()
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	b, err := NewBallast(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if b == nil {
		t.Skip("the temporary directory cannot hold ballast")
	}
	t.Cleanup(b.Close)
	return b
}

// allocatedFiles replaces fallocate, and tracks the size of the files that are still open.
type allocatedFiles struct{ files sync.Map }

func (a *allocatedFiles) allocate(f *os.File, n int64) error {
	a.files.Store(f, nil)
	return f.Truncate(n)
}

func (a *allocatedFiles) bytes() (n int64) {
	for f := range a.files.Range {
		if info, err := f.(*os.File).Stat(); err == nil {
			n += info.Size()
		}
	}
	return n
}
