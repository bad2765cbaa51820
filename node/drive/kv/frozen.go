package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"holdfast/internal/kind"
)

// Frozen reads the tables of a database that is no longer in use. It does not start Badger and
// modifies no file. A damaged block fails only the reads that need it. Frozen is not safe for
// concurrent use.
type Frozen struct {
	dir  string
	runs [][]*tableHandle // each run is sorted, and its tables do not overlap
	err  error
}

// OpenFrozen opens the database in dir. It fails if records may be missing from the tables, because
// no checksum would reveal their absence.
func OpenFrozen(ctx context.Context, dir string) (*Frozen, error) {
	m, err := readManifest(dir, false)
	if err == nil {
		err = checkNoRecordsDropped(dir, m.levels)
	}
	if err != nil {
		return nil, err
	}
	f, runOfLevel := &Frozen{dir: dir}, map[int]int{}
	for number, level := range m.levels {
		var h *tableHandle
		if err = ctx.Err(); err == nil {
			h, err = openTable(table.NewFilename(number, dir))
		}
		if err != nil {
			f.Close()
			return nil, err
		}
		if n, exists := runOfLevel[level]; exists && level > 0 { // the tables of level 0 overlap
			f.runs[n] = append(f.runs[n], h)
		} else {
			runOfLevel[level] = len(f.runs)
			f.runs = append(f.runs, []*tableHandle{h})
		}
	}
	for _, run := range f.runs {
		slices.SortFunc(run, func(a, b *tableHandle) int { return y.CompareKeys(a.t.Smallest(), b.t.Smallest()) })
	}
	return f, nil
}

// checkNoRecordsDropped returns an error if the corruption marker reports a faulty compaction, or a
// damaged table that has since been compacted. Up to release 0.4.0, a compaction omitted the blocks
// that it could not read.
func checkNoRecordsDropped(dir string, listed map[uint64]int) error {
	reason, err := os.ReadFile(filepath.Join(dir, CorruptionMarkerName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("kv: %w", err)
	}
	dropped := bytes.Contains(reason, []byte(" compaction"))
	for _, name := range regexp.MustCompile(`\d+\.sst`).FindAllString(string(reason), -1) {
		number, _ := table.ParseFileID(name)
		_, exists := listed[number]
		dropped = dropped || !exists
	}
	if dropped {
		return kind.New(kind.Corrupt, "the database is incomplete, because a compaction lost records (%s)", bytes.TrimSpace(reason))
	}
	return nil
}

// Close unmaps the tables. No iterator may be open.
func (f *Frozen) Close() {
	for _, h := range slices.Concat(f.runs...) {
		_ = h.close() // the mapping is only read, so the error does not matter
	}
}

// Err returns the first error that stopped an iterator.
func (f *Frozen) Err() error { return f.err }

// FrozenIterator iterates over the newest versions of the keys that have not been deleted.
type FrozenIterator struct {
	db         *Frozen
	cursors    []*tableCursor
	key, value []byte
	userMeta   byte
	valid      bool
}

// Iterate returns an iterator over the keys with the given prefix. It must be positioned with Seek.
func (f *Frozen) Iterate(prefix []byte) *FrozenIterator {
	it := &FrozenIterator{db: f}
	for _, run := range f.runs {
		it.cursors = append(it.cursors, &tableCursor{tables: tablesWithPrefix(prefix, run), prefix: prefix, readTs: math.MaxUint64})
	}
	return it
}

// Seek moves to the first key at or after key.
func (it *FrozenIterator) Seek(key []byte) {
	it.advance(func(c *tableCursor) error { return c.seek(key) })
}

// Next moves to the next key.
func (it *FrozenIterator) Next() { it.advance(it.skipCurrentKey) }

func (it *FrozenIterator) skipCurrentKey(c *tableCursor) (err error) {
	for err == nil && c.valid && bytes.Equal(c.key, it.key) {
		err = c.next()
	}
	return err
}

// advance calls move for each cursor, and then loads the first key that has not been deleted.
func (it *FrozenIterator) advance(move func(*tableCursor) error) {
	if it.valid = false; it.db.err != nil {
		return
	}
	it.db.err = catchFaults(it.db.dir, func() (err error) {
		for ; ; move = it.skipCurrentKey {
			var first *tableCursor
			for _, c := range it.cursors {
				if err := move(c); err != nil {
					return err
				}
				if c.valid && (first == nil || bytes.Compare(c.key, first.key) < 0 || bytes.Equal(c.key, first.key) && c.ts > first.ts) {
					first = c
				}
			}
			if first == nil {
				return nil
			}
			if it.key = append(it.key[:0], first.key...); !first.deleted {
				it.value, it.userMeta, err = first.value(it.value[:0])
				it.valid = err == nil
				return err
			}
		}
	})
}

// Valid reports whether the iterator is at a key. If it is not, the caller must check Frozen.Err.
func (it *FrozenIterator) Valid() bool { return it.valid }

// Key returns the current key, which is valid until the iterator moves.
func (it *FrozenIterator) Key() []byte { return it.key }

// UserMeta returns Badger's user metadata byte of the current key.
func (it *FrozenIterator) UserMeta() byte { return it.userMeta }

// Value calls fn with the current value, which is valid until the iterator moves.
func (it *FrozenIterator) Value(fn func([]byte) error) error { return fn(it.value) }

// Close releases the iterator.
func (it *FrozenIterator) Close() {
	for _, c := range it.cursors {
		c.close()
	}
}
