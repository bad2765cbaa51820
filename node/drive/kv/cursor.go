package kv

import (
	"bytes"
	"encoding/binary"
	"math"
	"sort"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// cursorHead is the current entry of an entrySource. Its key is valid until the source moves.
type cursorHead struct {
	key     []byte
	ts      uint64
	deleted bool
	valid   bool // false after the last entry
}

// entrySource iterates over a snapshot of the keys with a given prefix, including tombstones. Keys
// are in ascending order, and the versions of each key are newest first.
type entrySource interface {
	// seek moves to the first entry whose key is greater than or equal to key.
	seek(key []byte) error
	next() error
	// value appends the current entry's value to dst.
	value(dst []byte) (value []byte, userMeta byte, err error)
	close()
}

// badgerSource iterates over the entries that were written after a tableSet's entries. They are in
// Badger's memtables, or in tables that are not part of the set.
type badgerSource struct {
	cursorHead
	it     *badger.Iterator
	prefix []byte
	readTs uint64 // newer versions are skipped
}

func newBadgerSource(txn *badger.Txn, prefix []byte, sinceTs, readTs uint64) *badgerSource {
	opt := badger.DefaultIteratorOptions
	opt.PrefetchValues, opt.AllVersions = false, true
	opt.Prefix, opt.SinceTs = prefix, sinceTs
	return &badgerSource{it: txn.NewIterator(opt), prefix: prefix, readTs: readTs}
}

func (s *badgerSource) close() { s.it.Close() }

func (s *badgerSource) seek(key []byte) error {
	s.it.Seek(key)
	s.advanceToVisible()
	return nil
}

func (s *badgerSource) next() error {
	s.it.Next()
	s.advanceToVisible()
	return nil
}

func (s *badgerSource) advanceToVisible() {
	for s.it.ValidForPrefix(s.prefix) && s.it.Item().Version() > s.readTs {
		s.it.Next()
	}
	if s.valid = s.it.ValidForPrefix(s.prefix); s.valid {
		item := s.it.Item()
		s.key, s.ts, s.deleted = item.Key(), item.Version(), item.IsDeletedOrExpired()
	}
}

func (s *badgerSource) value(dst []byte) (value []byte, userMeta byte, err error) {
	item := s.it.Item()
	err = item.Value(func(v []byte) error { value = append(dst, v...); return nil })
	return value, item.UserMeta(), err
}

// tableCursor iterates over a sorted list of non-overlapping tables.
type tableCursor struct {
	cursorHead
	tables  []*tableHandle
	prefix  []byte
	readTs  uint64 // newer versions are skipped
	n       int    // index of the current table
	it      *table.Iterator
	seekKey []byte // scratch buffer
}

func (c *tableCursor) close() {
	if c.it != nil {
		c.it.Close()
		c.it = nil
	}
}

// open switches to table n. It returns false if n is past the last table.
func (c *tableCursor) open(n int) bool {
	if c.it != nil && n == c.n {
		return true
	}
	c.close()
	c.n, c.valid = n, false
	if n == len(c.tables) {
		return false
	}
	c.it = c.tables[n].t.NewIterator(table.NOCACHE)
	return true
}

func (c *tableCursor) seek(key []byte) error {
	c.seekKey = appendVersion(append(c.seekKey[:0], key...), c.readTs)
	n := sort.Search(len(c.tables), func(n int) bool { return y.CompareKeys(c.tables[n].t.Biggest(), c.seekKey) >= 0 })
	if !c.open(n) {
		return nil
	}
	c.it.Seek(c.seekKey)
	return c.advanceToVisible()
}

func (c *tableCursor) next() error {
	c.step()
	return c.advanceToVisible()
}

// step advances by one entry, moving to the next table if necessary.
func (c *tableCursor) step() {
	if !bytes.Equal(c.it.Key(), c.tables[c.n].t.Biggest()) {
		c.it.Next()
	} else if c.open(c.n + 1) {
		c.it.Rewind()
	}
}

// advanceToVisible moves to the next entry that has the cursor's prefix and is visible at readTs.
// The cursor never steps past the last key of a table, so an invalid table iterator indicates a
// corrupt block.
func (c *tableCursor) advanceToVisible() error {
	for c.it != nil {
		if !c.it.Valid() {
			return corruptTableError(c.tables[c.n].path, badBlockError{c.tables[c.n]})
		}
		key := c.it.Key()
		c.key, c.ts = y.ParseKey(key), y.ParseTs(key)
		if !bytes.HasPrefix(c.key, c.prefix) {
			if bytes.Compare(c.key, c.prefix) > 0 {
				c.valid = false
				return nil
			}
		} else if c.ts <= c.readTs {
			c.valid, c.deleted = true, c.it.Value().Meta&bitDelete != 0
			return nil
		}
		c.step()
	}
	c.valid = false
	return nil
}

func (c *tableCursor) value(dst []byte) (value []byte, userMeta byte, err error) {
	v := c.it.Value()
	return append(dst, v.Value...), v.UserMeta, nil
}

// appendVersion appends a version to key in Badger's encoding, in which newer versions sort first.
func appendVersion(key []byte, version uint64) []byte {
	return binary.BigEndian.AppendUint64(key, math.MaxUint64-version)
}
