package kv

import (
	"bytes"
	"slices"
	"sort"
)

// Each Badger iterator in a write transaction copies and sorts all of the transaction's writes.
// Replicas put thousands of commands into one transaction and open an iterator for many of them.
// This package therefore keeps the pending keys sorted incrementally, and uses Badger's iterators
// only for committed data.

// pendingKeys is the sorted set of keys that a transaction has set or deleted.
type pendingKeys struct {
	chunks [][][]byte // every chunk is nonempty
	sets   int        // number of elements of Txn.sets already added
	dels   int        // number of elements of Txn.dels already added
}

// maxChunkLen is the maximum number of keys in a chunk of pendingKeys. It limits the number of keys
// that an insertion has to move.
const maxChunkLen = 256

// sortedPendingKeys adds any keys written since the last call, and returns the sorted set.
func (t *Txn) sortedPendingKeys() *pendingKeys {
	for _, key := range t.sets[t.pending.sets:] {
		t.pending.add(key)
	}
	for _, key := range t.dels[t.pending.dels:] {
		t.pending.add(key)
	}
	t.pending.sets, t.pending.dels = len(t.sets), len(t.dels)
	return &t.pending
}

// find returns the position of the first key greater than or equal to key.
func (k *pendingKeys) find(key []byte) (chunk, index int, found bool) {
	chunk = sort.Search(len(k.chunks), func(n int) bool { c := k.chunks[n]; return bytes.Compare(c[len(c)-1], key) >= 0 })
	if chunk == len(k.chunks) {
		return chunk, 0, false
	}
	index, found = slices.BinarySearchFunc(k.chunks[chunk], key, bytes.Compare)
	return chunk, index, found
}

func (k *pendingKeys) add(key []byte) {
	n, at, found := k.find(key)
	switch {
	case found:
		return
	case len(k.chunks) == 0:
		k.chunks = [][][]byte{{key}}
		return
	case n == len(k.chunks): // key is greater than all existing keys
		n--
		at = len(k.chunks[n])
	}
	c := slices.Insert(k.chunks[n], at, key)
	k.chunks[n] = c
	if len(c) > maxChunkLen {
		k.chunks[n] = c[: maxChunkLen/2 : maxChunkLen/2]
		k.chunks = slices.Insert(k.chunks, n+1, slices.Clone(c[maxChunkLen/2:]))
	}
}

// ceiling returns the first key greater than or equal to key, or nil if there is none.
func (k *pendingKeys) ceiling(key []byte) []byte {
	n, at, _ := k.find(key)
	if n == len(k.chunks) {
		return nil
	}
	return k.chunks[n][at]
}

// pendingSource iterates over a transaction's uncommitted writes. Their version is the
// transaction's ReadTs, and they take precedence over committed entries with the same version.
type pendingSource struct {
	cursorHead
	t            *Txn
	prefix       []byte
	keys         *pendingKeys
	chunk, index int
}

func newPendingSource(t *Txn, prefix []byte) *pendingSource {
	return &pendingSource{t: t, prefix: prefix, keys: t.sortedPendingKeys()}
}

func (s *pendingSource) close() {}

func (s *pendingSource) seek(key []byte) error {
	s.chunk, s.index, _ = s.keys.find(key)
	s.loadCurrent()
	return nil
}

func (s *pendingSource) next() error {
	if s.index++; s.index == len(s.keys.chunks[s.chunk]) {
		s.chunk, s.index = s.chunk+1, 0
	}
	s.loadCurrent()
	return nil
}

func (s *pendingSource) loadCurrent() {
	if s.valid = s.chunk < len(s.keys.chunks) && bytes.HasPrefix(s.keys.chunks[s.chunk][s.index], s.prefix); s.valid {
		s.key, s.ts = s.keys.chunks[s.chunk][s.index], s.t.ReadTs()
		_, s.deleted = s.t.deleted[string(s.key)]
	}
}

func (s *pendingSource) value(dst []byte) (value []byte, userMeta byte, err error) {
	item, err := s.t.txn.Get(s.key)
	if err != nil {
		return nil, 0, err
	}
	err = item.Value(func(v []byte) error { value = append(dst, v...); return nil })
	return value, item.UserMeta(), err
}
