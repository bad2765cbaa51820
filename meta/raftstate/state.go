package raftstate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"holdfast/internal/fields"
	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

// Keys in the drive's KV; see doc.go.
const (
	keyRange       = 'g'  // range ID (8, big endian), key of the state machine → its value
	keyConfig      = "rc" // group (4, big endian) → range ID, raft ID, index of the last snapshot, configuration
	keyApplied     = "ra" // group (4, big endian) → raft ID, applied index, its term
	RangePrefixLen = 1 + 8
)

func configKey(group uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte(keyConfig), group)
}

func appliedKey(group uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte(keyApplied), group)
}

// RangePrefix returns the prefix of all keys in a range.
func RangePrefix(rangeID uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, RangePrefixLen), keyRange), rangeID)
}

// StatePrefix is the key prefix of the state record that every replica has in the drive's KV.
const StatePrefix = keyConfig

// State holds the bookkeeping that the KV stores for a replica. It is written in the same
// transaction as the replica's range.
type State struct {
	RaftID  uint64
	RangeID uint64
	Applied history.EntryID
	// LastChange is the time of the last applied command, if known.
	LastChange time.Time
	// Installed is the index of the latest installed snapshot.
	Installed uint64
	Config    *raftgroup.Config
	Forced    map[uint64]bool // see loadLostMembers; loaded only when the drive is opened
}

// History returns the history that the state reflects.
func (st *State) History() history.History {
	return history.History{Lineage: st.Config.Lineage, Last: st.Applied}
}

// Delete deletes the state record of a group's replica, which leaves its range orphaned.
func Delete(s fsm.Store, group uint32) error {
	return cmp.Or(s.Delete(configKey(group)), s.Delete(appliedKey(group)), s.Delete(forcedKey(group)))
}

// SaveConfig stores all of st except the applied entry.
func SaveConfig(s fsm.Store, group uint32, st State) error {
	v := binary.LittleEndian.AppendUint64(nil, st.RangeID)
	v = binary.LittleEndian.AppendUint64(v, st.RaftID)
	v = binary.LittleEndian.AppendUint64(v, st.Installed)
	return s.Set(configKey(group), append(v, st.Config.Encode()...))
}

// SaveApplied stores the last entry that a replica has applied.
func SaveApplied(s fsm.Store, group uint32, raftID uint64, applied history.EntryID, lastChange time.Time) error {
	v := binary.LittleEndian.AppendUint64(make([]byte, 0, 32), raftID)
	v = binary.LittleEndian.AppendUint64(v, applied.Index)
	if v = binary.LittleEndian.AppendUint64(v, applied.Term); !lastChange.IsZero() {
		v = binary.LittleEndian.AppendUint64(v, uint64(lastChange.UnixMilli()))
	}
	return s.Set(appliedKey(group), v)
}

// Save stores the state record of a group's replica.
func Save(s fsm.Store, group uint32, st State) error {
	if err := SaveConfig(s, group, st); err != nil {
		return err
	}
	return SaveApplied(s, group, st.RaftID, st.Applied, st.LastChange)
}

// Load reads the state of a group's replica from the KV. It returns nil if there is none.
func Load(r fsm.Reader, group uint32) (*State, error) {
	v, err := r.Get(configKey(group))
	if err != nil || v == nil {
		return nil, err
	}
	d := fields.Reader{Buf: v}
	st := &State{RangeID: d.Uint64(), RaftID: d.Uint64(), Installed: d.Uint64()}
	if d.Bad {
		return nil, fmt.Errorf("replica: read state of group %d: %w", group, raftgroup.ErrMalformedRecord)
	}
	if st.Config, err = raftgroup.DecodeConfig(v[d.Off:]); err != nil {
		return nil, fmt.Errorf("replica: read state of group %d: %w", group, err)
	}
	if v, err = r.Get(appliedKey(group)); err != nil {
		return nil, err
	}
	d = fields.Reader{Buf: v}
	raftID := d.Uint64()
	st.Applied = history.EntryID{Index: d.Uint64(), Term: d.Uint64()}
	if d.More() {
		st.LastChange = time.UnixMilli(int64(d.Uint64())).UTC()
	}
	if d.Bad || raftID != st.RaftID {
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
		if len(k) < RangePrefixLen { // too short to belong to a range
			k = first(append(bytes.Clone(k), 0))
			continue
		}
		rangeID := binary.BigEndian.Uint64(k[1:])
		ids = append(ids, rangeID)
		if rangeID == ^uint64(0) {
			break
		}
		k = first(RangePrefix(rangeID + 1))
	}
	return ids
}

// RangeStore restricts a transaction to one range. It is the store that the state machine operates
// on.
type RangeStore struct {
	Txn     Txn
	Prefix  []byte
	scratch []byte
	Cache   *ValueCache // nil disables caching
	// Written is the number of bytes passed to Set and Delete, plus the estimated overhead.
	Written int
	Posted  []fsm.EventRecord // events that were written
}

// ScratchKey returns key with the range's prefix. The result is valid until the next call.
func (s *RangeStore) ScratchKey(key []byte) []byte {
	s.scratch = append(append(s.scratch[:0], s.Prefix...), key...)
	return s.scratch
}

// PrefixedKey returns a new slice that holds key with the range's prefix.
func (s *RangeStore) PrefixedKey(key []byte) []byte {
	k := make([]byte, 0, len(s.Prefix)+len(key)+8) // leave capacity for Badger's version suffix
	return append(append(k, s.Prefix...), key...)
}

// WriteOverhead is the approximate size in bytes that a write adds to a transaction, excluding its
// key and value.
const WriteOverhead = 64

// Get implements fsm.Reader.
func (s *RangeStore) Get(key []byte) ([]byte, error) {
	if value, ok := s.Cache.get(key); ok {
		return value, nil
	}
	value, err := s.Txn.Get(s.ScratchKey(key))
	if err == nil {
		s.Cache.put(key, value)
	}
	return value, err
}

// Set implements fsm.Store.
func (s *RangeStore) Set(key, value []byte) error {
	if err := s.updateBucketCounter(key, false); err != nil {
		return err
	}
	s.Written += len(key) + len(value) + WriteOverhead
	s.Cache.put(key, value)
	if fsm.IsEventKey(key) {
		s.Posted = append(s.Posted, fsm.EventRecord{Key: key, Value: value})
	}
	return s.Txn.Set(s.PrefixedKey(key), value)
}

// Delete implements fsm.Store.
func (s *RangeStore) Delete(key []byte) error {
	if err := s.updateBucketCounter(key, true); err != nil {
		return err
	}
	s.Written += len(key) + WriteOverhead
	s.Cache.put(key, nil)
	return s.Txn.Delete(s.PrefixedKey(key))
}

// BucketCounter implements fsm.BucketCountingStore.
func (s *RangeStore) BucketCounter() *fsm.BucketCounter {
	if s.Cache == nil {
		return nil
	}
	return &s.Cache.buckets
}

func (s *RangeStore) updateBucketCounter(key []byte, isDelete bool) error {
	if s.Cache == nil {
		return nil
	}
	return s.Cache.buckets.BeforeWrite(s, key, isDelete)
}

// Iterate implements fsm.Reader.
func (s *RangeStore) Iterate(prefix []byte) fsm.Iterator {
	return &rangeIterator{s.Txn.Iterate(s.PrefixedKey(prefix)), s}
}

// rangeIterator strips the range prefix from the keys of an iterator.
type rangeIterator struct {
	fsm.Iterator
	s *RangeStore
}

func (i *rangeIterator) Seek(key []byte) { i.Iterator.Seek(i.s.ScratchKey(key)) }

func (i *rangeIterator) Key() []byte { return i.Iterator.Key()[RangePrefixLen:] }

// LoadAll returns the state record of each replica in the KV, and the IDs of all ranges.
func LoadAll(kv KV, groups uint32) (map[uint32]*State, []uint64, error) {
	txn := kv.Begin(false)
	defer txn.Discard()
	states := map[uint32]*State{}
	for group := range groups + 1 {
		st, err := Load(txn, group)
		if err != nil {
			return nil, nil, err
		}
		if st == nil {
			continue
		}
		if st.Forced, err = loadLostMembers(txn, group, st); err != nil {
			return nil, nil, err
		}
		states[group] = st
	}
	return states, listRangeIDs(txn), txn.Err()
}
