// Package store implements raftstate.KV on a drive's Badger database, which holds the state of the
// drive's metadata replicas. It adds these keys:
//
//	"rp" | key | number (2, big endian) → one piece of a value larger than 768 KiB; the key itself
//	                                      holds a stub with Badger user byte 1: length u32
//	"rfil"                              → filler, written repeatedly to force a memtable flush
package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"holdfast/meta/fsm"
	"holdfast/meta/raftstate"
	"holdfast/node/drive/kv"
)

// New returns a raftstate.KV backed by db. The flushed function must return the highest version up to
// which all transactions are in Badger's tables.
//
// The database must be configured to store values of up to 1 MiB in its tables. Larger values are
// split (see largevalue.go).
func New(db *kv.DB, flushed func() uint64) raftstate.KV {
	b := &store{db: db, flushed: flushed}
	txn := db.Begin(false)
	defer txn.Discard()
	it := (&transaction{kv: b, txn: txn}).Iterate([]byte(keyPiece))
	defer it.Close()
	it.Seek([]byte(keyPiece))
	b.hasSplitValues.Store(it.Valid() || txn.Err() != nil)
	return b
}

type store struct {
	db             *kv.DB
	flushed        func() uint64
	hasSplitValues atomic.Bool // whether any value may have been split into pieces
}

func (s *store) Flushed() uint64 { return s.flushed() }

func (s *store) Begin(write bool) raftstate.Txn {
	return &transaction{kv: s, txn: s.db.Begin(write)}
}

const (
	keyPiece  = "rp"
	keyFiller = "rfil"
	// fillerBytes is the size of each value written to force a memtable flush. It must be small
	// enough to be stored in the tables. About 60 such values fill a memtable.
	fillerBytes = 256 << 10
	// flushPollInterval is how often Flush checks whether Badger has finished writing the table.
	flushPollInterval = 5 * time.Millisecond
)

// Flush blocks until all transactions up to the given version are in Badger's tables. Badger has no
// flush call other than Close, so Flush fills the memtable by repeatedly overwriting one key. The
// next compaction removes the filler.
//
// Flushes are rare. They are needed after a snapshot is installed, or when log truncation is long
// overdue.
func (s *store) Flush(ctx context.Context, version uint64) error {
	filler := make([]byte, min(fillerBytes, s.db.Badger().Opts().ValueThreshold/2))
	pushes := 2*int(s.db.Badger().Opts().MemTableSize)/len(filler) + 1
	tick := time.NewTicker(flushPollInterval)
	defer tick.Stop()
	for s.flushed() < version {
		if pushes > 0 {
			pushes--
			if err := s.writeFiller(filler); err != nil {
				return fmt.Errorf("store: flush memtable: %w", err)
			}
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

func (s *store) writeFiller(filler []byte) error {
	txn := s.db.Begin(true)
	defer txn.Discard()
	if err := txn.Set([]byte(keyFiller), filler); err != nil {
		return err
	}
	return txn.Commit()
}

type transaction struct {
	kv   *store
	open []*iterator // open iterators, normally at most one
	txn  *kv.Txn
}

func (t *transaction) Version() uint64 { return t.txn.ReadTs() }
func (t *transaction) Commit() error   { return t.txn.Commit() }
func (t *transaction) Err() error      { return t.txn.Err() }

// SkippableUntil implements fsm.Skipper.
func (t *transaction) SkippableUntil(key []byte) (end []byte, exists bool) {
	return t.txn.SkippableUntil(key)
}

// MarkSkippable implements fsm.Skipper.
func (t *transaction) MarkSkippable(start, end []byte, exists bool) {
	t.txn.MarkSkippable(start, end, exists)
}

// Discard closes any open iterators and discards the transaction. A panic in the caller can leave
// iterators open, and Badger panics if a transaction with open iterators is discarded.
func (t *transaction) Discard() {
	for _, it := range t.open {
		it.it.Close()
	}
	t.open = nil
	t.txn.Discard()
}

func (t *transaction) Get(key []byte) ([]byte, error) {
	item, err := t.txn.Get(key)
	if err != nil || item == nil {
		return nil, err
	}
	return t.itemValue(key, item)
}

// item is a key-value pair returned by a lookup or an iterator.
type item interface {
	UserMeta() byte
	Value(fn func(value []byte) error) error
}

// itemValue returns the value of item, reassembling it if it was split. It makes no extra copy,
// because Badger has already copied the value from its table into the item.
func (t *transaction) itemValue(key []byte, item item) (value []byte, err error) {
	if item.UserMeta() == stubUserMeta {
		return t.getPieces(key, item)
	}
	err = item.Value(func(v []byte) error { value = v; return nil })
	return value, err
}

func (t *transaction) Set(key, value []byte) error {
	if err := t.deletePieces(key); err != nil {
		return err
	}
	if len(value) > pieceBytes {
		return t.setPieces(key, value)
	}
	return translateError(t.txn.Set(key, value))
}

func (t *transaction) Delete(key []byte) error {
	if err := t.deletePieces(key); err != nil {
		return err
	}
	return translateError(t.txn.Delete(key))
}

func translateError(err error) error {
	if errors.Is(err, badger.ErrTxnTooBig) {
		return raftstate.ErrTxnTooBig
	}
	return err
}

func (t *transaction) Iterate(prefix []byte) fsm.Iterator {
	it := &iterator{t: t, it: t.txn.Iterate(prefix)}
	t.open = append(t.open, it)
	return it
}

type iterator struct {
	t  *transaction
	it *kv.Iterator
}

func (i *iterator) Seek(key []byte)        { i.it.Seek(key) }
func (i *iterator) Valid() bool            { return i.it.Valid() }
func (i *iterator) Next()                  { i.it.Next() }
func (i *iterator) Key() []byte            { return i.it.Item().Key() }
func (i *iterator) Value() ([]byte, error) { return i.t.itemValue(i.it.Item().Key(), i.it.Item()) }

// FirstKeyOrTombstone implements replica.rawSeeker.
func (i *iterator) FirstKeyOrTombstone(key []byte) []byte { return i.it.FirstKeyOrTombstone(key) }

func (i *iterator) Close() {
	if n := slices.Index(i.t.open, i); n >= 0 {
		i.t.open = slices.Delete(i.t.open, n, n+1)
		i.it.Close()
	}
}
