package replica

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"holdfast/internal/fields"
	"holdfast/meta/fsm"
)

// Keys in the drive's KV; see doc.go.
const (
	keyRange       = 'g'  // range ID (8, big endian), key of the state machine → its value
	keyConfig      = "rc" // group (4, big endian) → range ID, raft ID, index of the last snapshot, configuration
	keyApplied     = "ra" // group (4, big endian) → raft ID, applied index, its term
	rangePrefixLen = 1 + 8
)

func configKey(group uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte(keyConfig), group)
}

func appliedKey(group uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte(keyApplied), group)
}

func rangePrefix(rangeID uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, rangePrefixLen), keyRange), rangeID)
}

// StatePrefix is the key prefix of the state record that every replica has in the drive's KV.
const StatePrefix = keyConfig

// kvState holds the bookkeeping that the KV stores for a replica. It is written in the same
// transaction as the replica's range.
type kvState struct {
	raftID  uint64
	rangeID uint64
	applied entryID
	// installed is the index of the latest installed snapshot.
	installed uint64
	config    *groupConfig
	forced    map[uint64]bool // see loadLostMembers; loaded only when the drive is opened
}

func saveConfig(s fsm.Store, group uint32, st kvState) error {
	v := binary.LittleEndian.AppendUint64(nil, st.rangeID)
	v = binary.LittleEndian.AppendUint64(v, st.raftID)
	v = binary.LittleEndian.AppendUint64(v, st.installed)
	return s.Set(configKey(group), append(v, st.config.encode()...))
}

func saveApplied(s fsm.Store, group uint32, raftID uint64, applied entryID) error {
	v := binary.LittleEndian.AppendUint64(make([]byte, 0, 24), raftID)
	v = binary.LittleEndian.AppendUint64(v, applied.index)
	return s.Set(appliedKey(group), binary.LittleEndian.AppendUint64(v, applied.term))
}

func saveState(s fsm.Store, group uint32, st kvState) error {
	if err := saveConfig(s, group, st); err != nil {
		return err
	}
	return saveApplied(s, group, st.raftID, st.applied)
}

// loadState reads the state of a group's replica from the KV. It returns nil if there is none.
func loadState(r fsm.Reader, group uint32) (*kvState, error) {
	v, err := r.Get(configKey(group))
	if err != nil || v == nil {
		return nil, err
	}
	d := fields.Reader{Buf: v}
	st := &kvState{rangeID: d.Uint64(), raftID: d.Uint64(), installed: d.Uint64()}
	if d.Bad {
		return nil, fmt.Errorf("replica: read state of group %d: %w", group, errMalformedRecord)
	}
	if st.config, err = decodeConfig(v[d.Off:]); err != nil {
		return nil, fmt.Errorf("replica: read state of group %d: %w", group, err)
	}
	if v, err = r.Get(appliedKey(group)); err != nil {
		return nil, err
	}
	d = fields.Reader{Buf: v}
	raftID := d.Uint64()
	st.applied = entryID{d.Uint64(), d.Uint64()}
	if d.Bad || raftID != st.raftID {
		return nil, fmt.Errorf("replica: applied index of group %d is missing or belongs to another replica", group)
	}
	return st, nil
}

// rawSeeker is an iterator that can seek without skipping deleted keys. A normal seek can be slow,
// because it may have to skip millions of deleted keys.
type rawSeeker interface {
	// FirstKeyOrTombstone returns the first key at or after key, even if it is deleted, or nil if
	// there is none.
	FirstKeyOrTombstone(key []byte) []byte
}

// listRangeIDs returns the IDs of all ranges that have keys, using one seek per range. The result
// may include ranges whose keys are all deleted.
func listRangeIDs(r fsm.Reader) []uint64 {
	it := r.Iterate([]byte{keyRange})
	defer it.Close()
	first := func(key []byte) []byte {
		if k, ok := it.(rawSeeker); ok {
			return k.FirstKeyOrTombstone(key)
		}
		if it.Seek(key); it.Valid() {
			return it.Key()
		}
		return nil
	}
	var ids []uint64
	for k := first([]byte{keyRange}); k != nil; {
		if len(k) < rangePrefixLen { // too short to belong to a range
			k = first(append(bytes.Clone(k), 0))
			continue
		}
		rangeID := binary.BigEndian.Uint64(k[1:])
		ids = append(ids, rangeID)
		if rangeID == ^uint64(0) {
			break
		}
		k = first(rangePrefix(rangeID + 1))
	}
	return ids
}

// rangeStore restricts a transaction to one range. It is the store that the state machine operates
// on.
type rangeStore struct {
	txn     Txn
	prefix  []byte
	scratch []byte
	cache   *valueCache // nil disables caching
	// written is the number of bytes passed to Set and Delete, plus the estimated overhead.
	written int
	posted  []fsm.EventRecord // events that were written
}

func (s *rangeStore) scratchKey(key []byte) []byte {
	s.scratch = append(append(s.scratch[:0], s.prefix...), key...)
	return s.scratch
}

func (s *rangeStore) prefixedKey(key []byte) []byte {
	k := make([]byte, 0, len(s.prefix)+len(key)+8) // leave capacity for Badger's version suffix
	return append(append(k, s.prefix...), key...)
}

// writeOverhead is the approximate size in bytes that a write adds to a transaction, excluding its
// key and value.
const writeOverhead = 64

// Get implements fsm.Reader.
func (s *rangeStore) Get(key []byte) ([]byte, error) {
	if value, ok := s.cache.get(key); ok {
		return value, nil
	}
	value, err := s.txn.Get(s.scratchKey(key))
	if err == nil {
		s.cache.put(key, value)
	}
	return value, err
}

// Set implements fsm.Store.
func (s *rangeStore) Set(key, value []byte) error {
	if err := s.updateBucketCounter(key, false); err != nil {
		return err
	}
	s.written += len(key) + len(value) + writeOverhead
	s.cache.put(key, value)
	if fsm.IsEventKey(key) {
		s.posted = append(s.posted, fsm.EventRecord{Key: key, Value: value})
	}
	return s.txn.Set(s.prefixedKey(key), value)
}

// Delete implements fsm.Store.
func (s *rangeStore) Delete(key []byte) error {
	if err := s.updateBucketCounter(key, true); err != nil {
		return err
	}
	s.written += len(key) + writeOverhead
	s.cache.put(key, nil)
	return s.txn.Delete(s.prefixedKey(key))
}

// BucketCounter implements fsm.BucketCountingStore.
func (s *rangeStore) BucketCounter() *fsm.BucketCounter {
	if s.cache == nil {
		return nil
	}
	return &s.cache.buckets
}

func (s *rangeStore) updateBucketCounter(key []byte, isDelete bool) error {
	if s.cache == nil {
		return nil
	}
	return s.cache.buckets.BeforeWrite(s, key, isDelete)
}

// Iterate implements fsm.Reader.
func (s *rangeStore) Iterate(prefix []byte) fsm.Iterator {
	return &rangeIterator{s.txn.Iterate(s.prefixedKey(prefix)), s}
}

// rangeIterator strips the range prefix from the keys of an iterator.
type rangeIterator struct {
	fsm.Iterator
	s *rangeStore
}

func (i *rangeIterator) Seek(key []byte) { i.Iterator.Seek(i.s.scratchKey(key)) }
func (i *rangeIterator) Key() []byte     { return i.Iterator.Key()[rangePrefixLen:] }
