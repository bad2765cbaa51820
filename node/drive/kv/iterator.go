package kv

import "bytes"

// Iterator iterates in ascending order over the keys that have a given prefix. It reads the tables
// directly and verifies each block. It relies on Badger only for entries that are newer than those
// tables.
type Iterator struct {
	t       *Txn
	prefix  []byte
	set     *tableSet
	sources []entrySource
	heads   []*cursorHead // current entry of each source

	// low is the key that all sources were last advanced to. It is nil before the first Seek.
	low   []byte
	item  Item
	valid bool

	// gapStart is the start of the empty range that ends at the current position. tombstones counts
	// the deleted keys in that range.
	gapStart   []byte
	tombstones int
	watch      writeWatch
}

// Item is a key-value pair. It is valid until its iterator moves.
type Item struct {
	key, value []byte
	userMeta   byte
	version    uint64
}

// Key returns the item's key. The caller must not modify it.
func (i *Item) Key() []byte { return i.key }

// Value calls fn with the item's value, which fn must not modify.
func (i *Item) Value(fn func(value []byte) error) error { return fn(i.value) }

// ValueCopy returns a copy of the value, reusing dst if it is large enough.
func (i *Item) ValueCopy(dst []byte) ([]byte, error) { return append(dst[:0], i.value...), nil }

// UserMeta returns the metadata byte that was stored with the value.
func (i *Item) UserMeta() byte { return i.userMeta }

// Iterate returns an iterator over the keys with the given prefix. The caller must call Seek before
// using it, and check t.Err afterward. A write transaction may have only one open iterator, and
// must not write while the iterator is open.
func (t *Txn) Iterate(prefix []byte) *Iterator {
	i := &Iterator{t: t, prefix: prefix, set: t.db.acquireTableSet()}
	if !t.write { // a write transaction needs no watch: it is short, and records no gaps after its first write
		i.watch = writeWatch{prefix: bytes.Clone(prefix), committedBelow: t.committedBelow}
		t.db.gaps.startWatch(&i.watch)
	}
	since := i.set.maxVersion
	if i.set.hold == nil {
		since = 0
	}
	if t.hasWrites() {
		o := newPendingSource(t, prefix) // must come first, because the earlier source wins when versions are equal
		i.sources, i.heads = append(i.sources, o), append(i.heads, &o.cursorHead)
	}
	var r *badgerSource
	txn := t.iteratorTxn()
	if err := t.db.withMemtable(func() { r = newBadgerSource(txn, prefix, since, t.ReadTs()) }); err != nil {
		t.err = err
		return i
	}
	i.sources, i.heads = append(i.sources, r), append(i.heads, &r.cursorHead)
	if since == 0 {
		return i // Badger's iterator covers all versions
	}
	for level, tables := range i.set.levels {
		tables = tablesWithPrefix(prefix, tables)
		if level > 0 {
			i.addTableCursor(tables)
			continue
		}
		for n := range tables {
			i.addTableCursor(tables[n : n+1])
		}
	}
	return i
}

func (i *Iterator) addTableCursor(tables []*tableHandle) {
	if len(tables) == 0 {
		return
	}
	c := &tableCursor{tables: tables, prefix: i.prefix, readTs: i.t.ReadTs()}
	i.sources, i.heads = append(i.sources, c), append(i.heads, &c.cursorHead)
}

// Close releases the iterator's resources.
func (i *Iterator) Close() {
	for _, s := range i.sources {
		s.close()
	}
	if !i.t.write {
		i.t.db.gaps.stopWatch(&i.watch)
	}
	i.t.db.releaseTableSet(i.set)
}

// Item returns the current key-value pair, which is valid until the iterator moves.
func (i *Iterator) Item() *Item { return &i.item }

// Valid reports whether the iterator is positioned at a key. It returns false after the last key or
// if a read has failed.
func (i *Iterator) Valid() bool { return i.t.err == nil && i.valid }

// Seek moves to the first key greater than or equal to key.
func (i *Iterator) Seek(key []byte) {
	i.moveCatchingFaults(func() error {
		i.gapStart, i.tombstones = append(i.gapStart[:0], key...), 0
		if err := i.seek(i.skipKnownGap(key)); err != nil {
			return err
		}
		return i.advanceToLiveKey()
	})
}

// Next advances to the next key.
func (i *Iterator) Next() {
	i.moveCatchingFaults(func() error {
		if err := i.skipKey(i.item.key); err != nil {
			return err
		}
		i.gapStart, i.tombstones = append(i.gapStart[:0], i.low...), 0
		return i.advanceToLiveKey()
	})
}

// FirstKeyOrTombstone returns the first key that is greater than or equal to key, including deleted
// keys. It returns nil if there is none. Unlike Seek, it never has to scan past tombstones. The
// caller must call Seek before using the iterator again.
func (i *Iterator) FirstKeyOrTombstone(key []byte) (first []byte) {
	i.moveCatchingFaults(func() error {
		if err := i.seek(key); err != nil {
			return err
		}
		if n := i.minSource(); n >= 0 {
			first = bytes.Clone(i.heads[n].key)
		}
		return nil
	})
	return first
}

func (i *Iterator) moveCatchingFaults(move func() error) {
	i.valid = false
	if i.t.err != nil {
		return
	}
	if err := catchFaults(i.t.db.cfg.Options.Dir, move); err != nil && i.t.err == nil {
		var candidates []*tableHandle
		for _, s := range i.sources {
			if c, ok := s.(*tableCursor); ok && c.it != nil {
				candidates = append(candidates, c.tables[c.n])
			}
		}
		i.t.failRead(err, candidates)
	}
}

// advanceToLiveKey moves to the next key that is not deleted.
func (i *Iterator) advanceToLiveKey() error {
	for {
		n := i.minSource()
		if n < 0 {
			i.recordGap(nil)
			return nil
		}
		h := i.heads[n]
		i.item.key, i.item.version = append(i.item.key[:0], h.key...), h.ts
		if !h.deleted {
			i.recordGap(i.item.key)
			var err error
			i.item.value, i.item.userMeta, err = i.sources[n].value(i.item.value[:0])
			i.valid = err == nil
			return err
		}
		if i.tombstones++; i.tombstones%gapLookupInterval == 1 {
			if to := i.skipKnownGap(i.item.key); len(to) != len(i.item.key) || !bytes.Equal(to, i.item.key) {
				if err := i.seek(to); err != nil {
					return err
				}
				continue
			}
		}
		if err := i.skipKey(i.item.key); err != nil {
			return err
		}
	}
}

// minSource returns the index of the source with the newest version of the smallest key, or -1 if
// all sources are exhausted.
func (i *Iterator) minSource() int {
	best := -1
	for n, h := range i.heads {
		if !h.valid {
			continue
		}
		if best >= 0 {
			order := bytes.Compare(h.key, i.heads[best].key)
			if order > 0 || order == 0 && h.ts <= i.heads[best].ts {
				continue
			}
		}
		best = n
	}
	return best
}

// maxVersionSteps is the maximum number of versions of a key that an iterator skips one by one. If
// there are more, it seeks to the next key. A seek costs about as much as this many steps.
const maxVersionSteps = 8

// skipKey advances all sources past key, which must be the smallest current key.
func (i *Iterator) skipKey(key []byte) (err error) {
	i.low = append(append(i.low[:0], key...), 0)
	for n, h := range i.heads {
		for passed := 0; err == nil && h.valid && bytes.Equal(h.key, key); passed++ {
			if passed < maxVersionSteps {
				err = i.sources[n].next()
			} else {
				err = i.sources[n].seek(i.low)
			}
		}
	}
	return err
}

// seek moves all sources to their first entry at or after key. Sources that are already there are
// not moved.
func (i *Iterator) seek(key []byte) error {
	forward := i.low != nil && bytes.Compare(i.low, key) <= 0
	for n, h := range i.heads {
		if forward && (!h.valid || bytes.Compare(h.key, key) >= 0) {
			continue
		}
		if err := i.sources[n].seek(key); err != nil {
			return err
		}
	}
	i.low = append(i.low[:0], key...)
	return nil
}
