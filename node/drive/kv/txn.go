package kv

import (
	"errors"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/kind"
)

// Txn is a transaction. It is not safe for concurrent use.
type Txn struct {
	db      *DB
	txn     *badger.Txn
	deleted map[string]struct{} // keys that are currently deleted in this transaction
	sets    [][]byte            // keys passed to Set, in call order
	dels    [][]byte            // keys passed to Delete, in call order
	pending pendingKeys         // the keys of sets and dels in sorted order, built lazily for iterators
	size    int64               // upper bound on the memtable size of the writes
	err     error

	committed *badger.Txn // read transaction for iterators, created lazily after the first write

	write          bool
	committedBelow uint64 // all writes with a gapCache sequence number below this are visible
}

// Begin starts a transaction. A write transaction sees its own writes.
func (d *DB) Begin(write bool) *Txn {
	settled := d.gaps.committedBelow.Load() // must be read before the transaction starts
	return &Txn{db: d, txn: d.badger.NewTransaction(write), err: d.Err(), write: write, committedBelow: settled}
}

// hasWrites reports whether the transaction has set or deleted any key.
func (t *Txn) hasWrites() bool { return len(t.sets) > 0 || len(t.deleted) > 0 }

// Err returns the error of the transaction's first failed read, if any. After such an error,
// nothing that was read in the transaction may be used.
func (t *Txn) Err() error { return t.err }

// ReadTs returns the highest version visible to the transaction.
func (t *Txn) ReadTs() uint64 { return t.txn.ReadTs() }

// Commit makes the writes visible. It fails if a read in the transaction has failed or there is
// not enough free space.
func (t *Txn) Commit() error {
	if t.err != nil {
		return t.err
	}
	if !t.write {
		return t.txn.Commit()
	}
	if t.hasWrites() {
		defer t.db.written.Store(true)
		defer t.db.gaps.endCommit(t.db.gaps.beginCommit(t.sets, t.deleted))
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

// iteratorTxn returns the Badger transaction in which to open iterators. Once t has written a key,
// this is a separate read transaction, because Badger would otherwise sort all pending writes for
// each iterator. The separate transaction may see versions newer than t.ReadTs, which the caller
// must skip.
func (t *Txn) iteratorTxn() *badger.Txn {
	if !t.hasWrites() {
		return t.txn
	}
	if t.committed == nil {
		t.committed = t.db.badger.NewTransaction(false)
	}
	return t.committed
}

// Set stores a key-value pair. Neither slice may be modified until the transaction ends.
func (t *Txn) Set(key, value []byte) error { return t.SetEntry(badger.NewEntry(key, value)) }

// SetEntry is like Set, but takes a Badger entry, which can carry user metadata.
func (t *Txn) SetEntry(e *badger.Entry) error {
	delete(t.deleted, string(e.Key))
	t.sets = append(t.sets, e.Key)
	t.size += entryBytes(e.Key, e.Value)
	return t.txn.SetEntry(e)
}

// Delete deletes a key, which must not be modified until the transaction ends.
func (t *Txn) Delete(key []byte) error {
	if err := t.txn.Delete(key); err != nil {
		return err
	}
	if t.deleted == nil {
		t.deleted = make(map[string]struct{})
	}
	t.deleted[string(key)] = struct{}{}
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
	item, err := t.getVerified(key)
	if err == nil || errors.Is(err, badger.ErrEmptyKey) {
		return item, err
	}
	s := t.db.acquireTableSet()
	defer t.db.releaseTableSet(s)
	t.failRead(err, tablesWithPrefix(key, slices.Concat(s.levels...)))
	return nil, t.err
}

func (t *Txn) getVerified(key []byte) (*badger.Item, error) {
	item, err := t.getUnverified(key)
	if err != nil {
		return nil, err
	}
	var found uint64
	if item != nil {
		found = item.Version()
	} else if _, gone := t.deleted[string(key)]; gone {
		return nil, nil
	}
	inTables, err := t.newestInTables(key, found)
	if err != nil {
		return nil, err
	}
	if inTables.ts > found && (item != nil || !inTables.deleted) {
		if err := t.resolveMismatch(key, found, inTables); err != nil {
			return nil, err
		}
	}
	return item, nil
}

// getUnverified returns Badger's result for key without checking it against the tables.
func (t *Txn) getUnverified(key []byte) (item *badger.Item, err error) {
	err = catchFaults(t.db.cfg.Options.Dir, func() error {
		item, err = t.txn.Get(key)
		return err
	})
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	return item, err
}

// newestInTables returns the newest visible version of key in the tables, ignoring versions up to
// and including floor.
func (t *Txn) newestInTables(key []byte, floor uint64) (v keyVersion, err error) {
	s := t.db.acquireTableSet()
	defer t.db.releaseTableSet(s)
	err = catchFaults(t.db.cfg.Options.Dir, func() error {
		v, err = s.newestVersion(key, floor, t.ReadTs())
		return err
	})
	return v, err
}

// failRead fails the transaction because of an error from reading one of the candidate tables,
// which must belong to an acquired table set.
func (t *Txn) failRead(err error, candidates []*tableHandle) {
	if t.err = t.db.withMemtable(func() {}); t.err != nil {
		return // err is only a consequence
	}
	if isCorruption(err) {
		err = diagnose(err, candidates...)
	}
	t.err = err
	t.db.reportDamage(err)
}

// maxResolveAttempts limits how often resolveMismatch retries while the tables are changing.
const maxResolveAttempts = 5

// resolveMismatch is called when the tables hold a newer version of key than Badger returned. The
// foundVersion argument is Badger's version, or 0 if it found none.
//
// The mismatch is harmless if the key was deleted in a memtable or in a table that had no handle
// yet, and resolveMismatch then returns nil. Otherwise Badger cannot read the newer version, and
// resolveMismatch reports corruption.
func (t *Txn) resolveMismatch(key []byte, foundVersion uint64, tableVersion keyVersion) error {
	for range maxResolveAttempts {
		shown, err := t.newestInBadger(key)
		if err != nil {
			return err
		}
		if foundVersion == 0 && shown.deleted && shown.ts >= tableVersion.ts {
			return nil
		}
		if err := t.db.refresh(); err != nil {
			return err
		}
		if tableVersion, err = t.newestInTables(key, foundVersion); err != nil {
			return err
		}
		if tableVersion.ts <= foundVersion || foundVersion == 0 && tableVersion.deleted {
			return nil
		}
	}
	return kind.New(kind.Corrupt, "kv: stale lookup: found version %d in a table in %s, but the lookup returned version %d", tableVersion.ts, t.db.cfg.Options.Dir, foundVersion)
}

// newestInBadger returns the newest visible version of key in Badger, including tombstones. It uses
// a separate Badger transaction, because a write transaction allows only one iterator. That is safe
// because, while t is open, Badger cannot drop any version that is visible to t.
func (t *Txn) newestInBadger(key []byte) (v keyVersion, err error) {
	err = catchFaults(t.db.cfg.Options.Dir, func() error {
		txn := t.db.badger.NewTransaction(false)
		var it *badger.Iterator
		err := t.db.withMemtable(func() { it = txn.NewKeyIterator(key, badger.IteratorOptions{}) })
		defer txn.Discard() // not earlier: it would panic after a fault in NewKeyIterator
		if err != nil {
			return err
		}
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			if ts := it.Item().Version(); ts <= t.ReadTs() {
				v = keyVersion{ts, it.Item().IsDeletedOrExpired()}
				return nil
			}
		}
		return nil
	})
	return v, err
}
