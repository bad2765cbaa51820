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
type ownKeys struct {
	chunks [][][]byte // every chunk is nonempty
	sets   int        // number of elements of Txn.sets already added
	dels   int        // number of elements of Txn.dels already added
}

// maxChunkLen limits the number of keys that an insertion has to move.
const ownChunk = 256

// sortedPendingKeys adds any keys written since the last call, and returns the sorted set.
func (t *Txn) ordered() *ownKeys {
	for _, key := range t.sets[t.own.sets:] {
		t.own.add(key)
	}
	for _, key := range t.dels[t.own.dels:] {
		t.own.add(key)
	}
	t.own.sets, t.own.dels = len(t.sets), len(t.dels)
	return &t.own
}

// find returns the position of the first key greater than or equal to key.
func (o *ownKeys) find(key []byte) (chunk, at int, found bool) {
	chunk = sort.Search(len(o.chunks), func(n int) bool { c := o.chunks[n]; return bytes.Compare(c[len(c)-1], key) >= 0 })
	if chunk == len(o.chunks) {
		return chunk, 0, false
	}
	at, found = slices.BinarySearchFunc(o.chunks[chunk], key, bytes.Compare)
	return chunk, at, found
}

func (o *ownKeys) add(key []byte) {
	n, at, found := o.find(key)
	switch {
	case found:
		return
	case len(o.chunks) == 0:
		o.chunks = [][][]byte{{key}}
		return
	case n == len(o.chunks): // key is greater than all existing keys
		n--
		at = len(o.chunks[n])
	}
	c := slices.Insert(o.chunks[n], at, key)
	o.chunks[n] = c
	if len(c) > ownChunk {
		o.chunks[n] = c[: ownChunk/2 : ownChunk/2]
		o.chunks = slices.Insert(o.chunks, n+1, slices.Clone(c[ownChunk/2:]))
	}
}

// ceiling returns the first key greater than or equal to key, or nil if there is none.
func (o *ownKeys) first(key []byte) []byte {
	n, at, _ := o.find(key)
	if n == len(o.chunks) {
		return nil
	}
	return o.chunks[n][at]
}

// pendingSource iterates over a transaction's uncommitted writes. They have the transaction's
// ReadTs as their version, and take precedence over committed entries with the same version.
type ownSource struct {
	head
	t         *Txn
	prefix    []byte
	keys      *ownKeys
	chunk, at int
}

func newOwnSource(t *Txn, prefix []byte) *ownSource {
	return &ownSource{t: t, prefix: prefix, keys: t.ordered()}
}

func (s *ownSource) close() {}

func (s *ownSource) seek(key []byte) error {
	s.chunk, s.at, _ = s.keys.find(key)
	s.settle()
	return nil
}

func (s *ownSource) next() error {
	if s.at++; s.at == len(s.keys.chunks[s.chunk]) {
		s.chunk, s.at = s.chunk+1, 0
	}
	s.settle()
	return nil
}

func (s *ownSource) settle() {
	if s.valid = s.chunk < len(s.keys.chunks) && bytes.HasPrefix(s.keys.chunks[s.chunk][s.at], s.prefix); s.valid {
		s.key, s.ts = s.keys.chunks[s.chunk][s.at], s.t.ReadTs()
		_, s.deleted = s.t.gone[string(s.key)]
	}
}

func (s *ownSource) value(dst []byte) (value []byte, userMeta byte, err error) {
	item, err := s.t.txn.Get(s.key)
	if err != nil {
		return nil, 0, err
	}
	err = item.Value(func(v []byte) error { value = append(dst, v...); return nil })
	return value, item.UserMeta(), err
}
