package kv

import (
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/skl"
)

// entryOverhead is the maximum size of an entry in a memtable or its log, excluding the key and
// value. It covers a skiplist node, alignment, the version and the value header.
const entryOverhead = int64(skl.MaxNodeSize) + 32

// entryBytes returns an upper bound on the size of an entry in a memtable.
func entryBytes(key, value []byte) int64 { return int64(len(key)+len(value)) + entryOverhead }

// flushBytes returns an upper bound on the size of the table that results from flushing a memtable
// of n bytes. Entries take less space in a table than in a memtable, but the table's index repeats
// one key per block.
func flushBytes(n int64) int64 { return n + n/4 }

// memtable is the state of Badger's current memtable.
type memtable struct {
	bytes   int64  // size of the skiplist
	full    bool   // whether the next commit starts a flush
	version uint64 // version of the newest entry, or 0 if empty
}

// readMemtable returns the state of Badger's current memtable. It must not be called during a
// commit.
//
// Badger does not export this state, and logs a flush only after starting it. An estimate would be
// too imprecise: the space for the table would have to be released long before the flush. This
// function therefore uses reflection to read the same fields as Badger's memTable.isFull.
// TestDependencyAssumptionsHold fails if that method changes.
func readMemtable(db *badger.DB) memtable {
	mt := nestedField(reflect.ValueOf(db), "mt")
	if mt.IsNil() { // Badger failed to create the memtable
		return memtable{}
	}
	bytes, logged := int64(nestedField(mt, "sl", "arena", "n", "v").Uint()), int64(nestedField(mt, "wal", "writeAt").Uint())
	return memtable{bytes: bytes, full: max(bytes, logged) >= db.Opts().MemTableSize, version: nestedField(mt, "maxVersion").Uint()}
}

func nestedField(v reflect.Value, path ...string) reflect.Value {
	for _, name := range path {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

// commit commits a transaction if there is enough disk space for it. The argument n is an upper
// bound on the size of its entries in bytes. All writes to Badger must go through this method.
//
// If a Ballast is in use, commits are serialized, so that each commit can predict whether it will
// cause a memtable flush. Badger applies commits one at a time anyway.
func (d *DB) commit(txn *badger.Txn, n int64) error {
	if err := d.CheckSpace(); err != nil {
		return err
	}
	if d.ballast == nil || n == 0 {
		return txn.Commit()
	}
	d.committing <- struct{}{}
	defer func() { <-d.committing }()
	mt, err := d.waitForSpace(n)
	if err != nil {
		return err
	}
	err = txn.Commit()
	if mt.full {
		if readMemtable(d.cfg.Badger) == mt {
			d.ballast.cancelFlush(flushBytes(mt.bytes))
		} else {
			d.redirectNewestLog() // the space released covers only this commit's writes to the new memtable log
		}
	}
	return err
}

// waitForSpace blocks until enough space is preallocated for a commit of n bytes. It returns the
// state of the memtable.
func (d *DB) waitForSpace(n int64) (memtable, error) {
	for {
		select {
		case <-d.stop:
			return memtable{}, badger.ErrDBClosed
		default:
		}
		mt := readMemtable(d.cfg.Badger)
		err := d.claimSpace(mt, n)
		if !errors.Is(err, errOnLoan) {
			if err != nil && d.cfg.OnNoSpace != nil {
				d.cfg.OnNoSpace(err)
			}
			return mt, err
		}
		if err := errors.Join(d.CorruptionErr(), d.CheckSpace()); err != nil {
			return mt, err
		}
		time.Sleep(loanPollInterval)
	}
}

func (d *DB) claimSpace(mt memtable, n int64) error {
	if !mt.full {
		return d.ballast.reserveForMemtable(flushBytes(mt.bytes + n))
	}
	// If level 0 is full, stall the commit rather than the flush. A stalled flush would keep the
	// space that it borrowed from the ballast, which would block the compaction that the flush is
	// waiting for. The +1 accounts for a table from the previous flush.
	if d.cfg.Badger.Levels()[0].NumTables+1 >= d.cfg.Badger.Opts().NumLevelZeroTablesStall {
		if err := d.ballast.BlockedErr(); err != nil {
			return err
		}
		return errOnLoan
	}
	return d.ballast.lendToFlush(flushBytes(mt.bytes)+n, flushBytes(n), func() bool { return d.isFlushed(mt.version) })
}

// prepareLastFlush releases preallocated space for the table that Badger writes when it closes.
func (d *DB) prepareLastFlush() {
	if d.ballast == nil {
		return
	}
	d.committing <- struct{}{}
	defer func() { <-d.committing }()
	if mt := readMemtable(d.cfg.Badger); mt.version > 0 {
		d.ballast.lendToFinalFlush(func() bool { return d.isFlushed(mt.version) })
	}
}

// isFlushed reports whether any table holds the given version or a newer one.
func (d *DB) isFlushed(version uint64) bool {
	return slices.ContainsFunc(d.cfg.Badger.Tables(), func(t badger.TableInfo) bool { return t.MaxVersion >= version })
}
