// Package store keeps the state of the metadata replicas of a drive in its Badger: a replica.KV.
//
//	"rp" | key | number (2, big endian) → a piece of a value above 768 KiB; under the key itself is a
//	                                 stub, marked by Badger's user byte 1: length u32
//	"rfil"                         → nothing: written over and over to push a memtable out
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
	"holdfast/meta/replica"
	"holdfast/node/drive/kv"
)

// New is a drive's Badger as the KV of its replicas. flushed is drive.Flushed: up to which version the tables
// hold every transaction. The database must keep all values in its tables, which it does with
// those up to 1 MiB; larger ones are stored in pieces (see large.go).
func New(db *kv.DB, flushed func() uint64) replica.KV {
	b := &store{db: db, flushed: flushed}
	txn := db.Begin(false)
	defer txn.Discard()
	it := (&transaction{kv: b, txn: txn}).Iterate([]byte(keyPiece))
	defer it.Close()
	it.Seek([]byte(keyPiece))
	b.large.Store(it.Valid())
	return b
}

type store struct {
	db      *kv.DB
	flushed func() uint64
	large   atomic.Bool // there is, or was, a value in pieces
}

func (b *store) Flushed() uint64 { return b.flushed() }

func (b *store) Begin(write bool) replica.Txn {
	return &transaction{kv: b, txn: b.db.Begin(write)}
}

const (
	keyPiece  = "rp"
	keyFiller = "rfil"
	// fillerBytes is the size of one value written to push the memtable out; it must stay in
	// the tables, and a memtable takes about 60 of them.
	fillerBytes = 256 << 10
	// flushPoll is how often Flush looks again while Badger's own goroutine writes the table.
	flushPoll = 5 * time.Millisecond
)

// Flush fills the memtable with values of one key until Badger writes it out: it has no call
// for that but Close. They vanish in the next compaction. It is rare: after a snapshot was
// installed, and when a log could not be cut for long.
func (b *store) Flush(ctx context.Context, version uint64) error {
	pushes := int(2*b.db.Badger().Opts().MemTableSize/fillerBytes) + 1
	filler := make([]byte, min(fillerBytes, b.db.Badger().Opts().ValueThreshold/2))
	tick := time.NewTicker(flushPoll)
	defer tick.Stop()
	for b.flushed() < version {
		if pushes > 0 {
			pushes--
			if err := b.writeFiller(filler); err != nil {
				return fmt.Errorf("store: push memtable out: %w", err)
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

func (b *store) writeFiller(filler []byte) error {
	txn := b.db.Begin(true)
	defer txn.Discard()
	if err := txn.Set([]byte(keyFiller), filler); err != nil {
		return err
	}
	return txn.Commit()
}

type transaction struct {
	kv   *store
	open []*iterator // at most one, with a well-behaved caller
	txn  *kv.Txn
}

func (t *transaction) Version() uint64 { return t.txn.ReadTs() }
func (t *transaction) Commit() error   { return t.txn.Commit() }
func (t *transaction) Err() error      { return t.txn.Err() }

// Skip implements fsm.Skipper.
func (t *transaction) Skip(key []byte) (to []byte, there bool) { return t.txn.Skip(key) }

// Skippable implements fsm.Skipper.
func (t *transaction) Skippable(from, to []byte, there bool) { t.txn.Skippable(from, to, there) }

// Discard closes iterators that are still open, as after a panic: Badger would panic itself.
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
	return t.value(key, item)
}

// item is a pair as a read or a walk returns it.
type item interface {
	UserMeta() byte
	Value(fn func(value []byte) error) error
}

// value avoids a copy: a value that lives in a table was copied into the item already.
func (t *transaction) value(key []byte, item item) (value []byte, err error) {
	if item.UserMeta() == metaPieces {
		return t.join(key, item)
	}
	err = item.Value(func(v []byte) error { value = v; return nil })
	return value, err
}

func (t *transaction) Set(key, value []byte) error {
	if err := t.clear(key); err != nil {
		return err
	}
	if len(value) > pieceBytes {
		return t.split(key, value)
	}
	return tooBig(t.txn.Set(key, value))
}

func (t *transaction) Delete(key []byte) error {
	if err := t.clear(key); err != nil {
		return err
	}
	return tooBig(t.txn.Delete(key))
}

func tooBig(err error) error {
	if errors.Is(err, badger.ErrTxnTooBig) {
		return replica.ErrTxnTooBig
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
func (i *iterator) Value() ([]byte, error) { return i.t.value(i.it.Item().Key(), i.it.Item()) }

// Known implements knower.
func (i *iterator) Known(key []byte) []byte { return i.it.Known(key) }

func (i *iterator) Close() {
	if n := slices.Index(i.t.open, i); n >= 0 {
		i.t.open = slices.Delete(i.t.open, n, n+1)
		i.it.Close()
	}
}
