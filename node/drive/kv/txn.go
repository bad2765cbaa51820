package kv

import (
	"errors"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/kind"
)

// Txn is a transaction. It is not safe for concurrent use.
type Txn struct {
	db   *DB
	txn  *badger.Txn
	gone map[string]struct{} // keys that are currently deleted in this transaction
	sets [][]byte            // keys passed to Set, in call order
	dels [][]byte            // keys passed to Delete, in call order
	own  ownKeys             // sets and dels in sorted order, built lazily for iterators
	size int64               // upper bound on the memtable size of the writes
	err  error

	committed *badger.Txn // read transaction for iterators, created lazily after the first write

	write   bool
	settled uint64 // writes with a lower gapCache sequence number are visible
}

// Begin starts a transaction. A write transaction sees its own writes.
func (d *DB) Begin(write bool) *Txn {
	settled := d.gaps.settled.Load() // must be read before the transaction starts
	return &Txn{db: d, txn: d.cfg.Badger.NewTransaction(write), err: d.Damage(), write: write, settled: settled}
}

// hasWrites reports whether the transaction has set or deleted any key.
func (t *Txn) wrote() bool { return len(t.sets) > 0 || len(t.gone) > 0 }

// Err returns the corruption error that the transaction encountered, if any. If it is not nil,
// nothing read in the transaction may be used.
func (t *Txn) Err() error { return t.err }

// ReadTs returns the highest version visible to the transaction.
func (t *Txn) ReadTs() uint64 { return t.txn.ReadTs() }

// Commit makes the writes visible. It fails if the transaction encountered corruption or there is
// not enough free space.
func (t *Txn) Commit() error {
	if t.err != nil {
		return t.err
	}
	if !t.write {
		return t.txn.Commit()
	}
	if t.wrote() {
		defer t.db.written.Store(true)
		defer t.db.gaps.committed(t.db.gaps.announce(t.sets, t.gone))
	}
	return t.db.commit(t.txn, t.size)
}

// Discard aborts the transaction and releases its resources. It is safe to call after Commit.
func (t *Txn) Discard() {
	t.txn.Discard()
	if t.committed != nil {
		t.committed.Discard()
	}
}

// iteratorTxn returns the Badger transaction in which to open iterators. After the first write this
// is a separate read transaction, because Badger would sort all pending writes for each iterator.
// It may see newer versions, which the caller must skip.
func (t *Txn) reader() *badger.Txn {
	if !t.wrote() {
		return t.txn
	}
	if t.committed == nil {
		t.committed = t.db.cfg.Badger.NewTransaction(false)
	}
	return t.committed
}

// Set stores a key-value pair. Neither slice may be modified until the transaction ends.
func (t *Txn) Set(key, value []byte) error { return t.SetEntry(badger.NewEntry(key, value)) }

// SetEntry is like Set, but takes a Badger entry, which can carry user metadata.
func (t *Txn) SetEntry(e *badger.Entry) error {
	delete(t.gone, string(e.Key))
	t.sets = append(t.sets, e.Key)
	t.size += entryBytes(e.Key, e.Value)
	return t.txn.SetEntry(e)
}

// Delete deletes a key, which must not be modified until the transaction ends.
func (t *Txn) Delete(key []byte) error {
	if err := t.txn.Delete(key); err != nil {
		return err
	}
	if t.gone == nil {
		t.gone = make(map[string]struct{})
	}
	t.gone[string(key)] = struct{}{}
	t.dels = append(t.dels, key)
	t.size += entryBytes(key, nil)
	return nil
}

// Get returns the item for key, or nil if the key does not exist. The item is valid until the
// transaction ends.
func (t *Txn) Get(key []byte) (*badger.Item, error) {
	if t.err != nil {
		return nil, t.err
	}
	item, err := t.ask(key)
	if err != nil {
		return nil, err
	}
	var answered uint64
	if item != nil {
		answered = item.Version()
	} else if _, gone := t.gone[string(key)]; gone {
		return nil, nil
	}
	held, err := t.held(key, answered)
	if err != nil {
		return nil, t.met(err)
	}
	if held.ts > answered && (item != nil || !held.deleted) {
		if err := t.sort(key, answered, held); err != nil {
			return nil, err
		}
	}
	return item, nil
}

// getUnverified returns Badger's result for key without checking it against the tables.
func (t *Txn) ask(key []byte) (item *badger.Item, err error) {
	err = guard(t.db.cfg.Dir, func() error {
		item, err = t.txn.Get(key)
		return err
	})
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	if isDamage(err) {
		return nil, t.met(err)
	}
	return item, err
}

// newestInTables returns the newest visible version of key in the tables that is higher than above.
func (t *Txn) held(key []byte, above uint64) (v version, err error) {
	s := t.db.acquire()
	defer t.db.release(s)
	err = guard(t.db.cfg.Dir, func() error {
		v, err = s.newest(key, above, t.ReadTs())
		return err
	})
	return v, err
}

// failCorrupt records a corruption error and fails the transaction with it.
func (t *Txn) met(err error) error {
	t.err = t.db.found(err)
	return t.err
}

// maxResolveAttempts limits how often resolveMismatch retries while the tables are changing.
const sortTries = 5

// resolveMismatch determines why the tables hold a newer version of key than Badger found (0 if it
// found none). It returns nil if the key was deleted in a memtable or in a table that had no handle
// yet. Otherwise Badger cannot read that version, which is reported as corruption.
func (t *Txn) sort(key []byte, answered uint64, held version) error {
	for range sortTries {
		shown, err := t.shown(key)
		if err != nil {
			return t.met(err)
		}
		if answered == 0 && shown.deleted && shown.ts >= held.ts {
			return nil
		}
		if err := t.db.refresh(); err != nil {
			return t.refused(err)
		}
		if held, err = t.held(key, answered); err != nil {
			return t.met(err)
		}
		if held.ts <= answered || answered == 0 && held.deleted {
			return nil
		}
	}
	return t.met(kind.New(kind.Damaged, "kv: a table holds version %d of a key in %s, but the lookup returned version %d", held.ts, t.db.cfg.Dir, answered))
}

func (t *Txn) refused(err error) error {
	if isDamage(err) {
		return t.met(err)
	}
	return err
}

// newestInBadger returns the newest visible version of key in Badger, including tombstones. It uses
// a separate transaction, because a write transaction allows only one iterator. t itself keeps
// Badger from dropping any version visible to it.
func (t *Txn) shown(key []byte) (v version, err error) {
	txn := t.db.cfg.Badger.NewTransaction(false)
	defer txn.Discard()
	err = guard(t.db.cfg.Dir, func() error {
		opt := badger.DefaultIteratorOptions
		opt.PrefetchValues = false
		it := txn.NewKeyIterator(key, opt)
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			if ts := it.Item().Version(); ts <= t.ReadTs() {
				v = version{ts, it.Item().IsDeletedOrExpired()}
				return nil
			}
		}
		return nil
	})
	return v, err
}

func isDamage(err error) bool { return kind.Is(err, kind.Damaged) }
