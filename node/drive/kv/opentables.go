package kv

import (
	"context"
	"errors"
	"io/fs"
	"sync"

	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/kind"
)

// Badger 4.9.6 reads the index and the last block of each table on startup. If one of them is
// corrupt, Badger either silently skips the table or crashes the process with a nil dereference on
// a background goroutine. This package therefore opens the tables first and performs the same
// checks. Other blocks are verified when they are read, so startup stays fast regardless of the
// table sizes.

// openConcurrency is the number of tables that are opened in parallel to hide disk latency.
const openConcurrency = 4

// Tables holds the handles of tables that were opened before Badger was started. Pass it to New in
// Config.Tables.
type Tables struct {
	mu      sync.Mutex
	handles map[uint64]*tableHandle
}

// OpenTables opens the tables with the given numbers in dir. It returns a kind.Corrupt error if the
// index or last block of a table is corrupt. Missing tables are skipped, because Badger itself
// fails to open without them.
func OpenTables(ctx context.Context, dir string, numbers []uint64) (*Tables, error) {
	t := &Tables{handles: make(map[uint64]*tableHandle, len(numbers))}
	work := make(chan uint64)
	errs := make([]error, openConcurrency)
	var wg sync.WaitGroup
	for n := range openConcurrency {
		wg.Go(func() {
			for id := range work {
				if errs[n] == nil {
					errs[n] = t.open(dir, id)
				}
			}
		})
	}
	for _, id := range numbers {
		if ctx.Err() != nil {
			break
		}
		work <- id
	}
	close(work)
	wg.Wait()
	err := errors.Join(errs...)
	if ctx.Err() != nil {
		err = kind.Wrap(kind.Canceled, ctx.Err(), "kv: open tables")
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (t *Tables) open(dir string, id uint64) error {
	h, err := openTable(table.NewFilename(id, dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handles[id] = h
	return nil
}

// Close closes the tables. It is only needed if they were not passed to New.
func (t *Tables) Close() {
	for _, h := range t.handles {
		_ = h.close() // the mapping is only read, so the error does not matter
	}
	t.handles = nil
}

// initialTableSet builds the table set that a DB uses until its first refresh. It takes ownership
// of the handles in t.
func initialTableSet(t *Tables) (*tableSet, map[uint64]*tableHandle) {
	s, tables := &tableSet{refs: 1}, map[uint64]*tableHandle{}
	if t == nil || len(t.handles) == 0 {
		return s, tables
	}
	s.levels = make([][]*tableHandle, 1)
	for id, h := range t.handles {
		h.sets = 1
		tables[id] = h
		s.levels[0] = append(s.levels[0], h)
	}
	t.handles = nil
	return s, tables
}
