package replicatest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/meta/fsm"
	"holdfast/meta/raftstate"
)

// ErrCrashed is returned by a KV or log after a simulated crash.
var ErrCrashed = errors.New("replicatest: crashed")

// KV is an in-memory raftstate.KV. Like Badger, it loses unflushed transactions in a crash.
type KV struct {
	mu         sync.Mutex
	values     map[string][]memVersion // versions of each key, oldest first
	keys       []string                // sorted keys of values
	keysStale  bool
	version    uint64
	flushed    uint64
	crashed    bool
	corruptErr error

	// AutoFlush, if nonzero, is the number of recent versions that remain unflushed. Older versions
	// are flushed automatically.
	AutoFlush uint64
	// Limit is the maximum size of a transaction in bytes. Zero means no limit.
	Limit int
	// FlushTime and CommitTime are the simulated durations of Flush and Commit.
	FlushTime, CommitTime time.Duration
}

type memVersion struct {
	version uint64
	value   []byte // nil if the key was deleted
}

// NewKV returns an empty KV.
func NewKV() *KV { return &KV{values: map[string][]memVersion{}} }

// Crash discards all unflushed transactions and makes operations fail until Reopen.
func (kv *KV) Crash() {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	kv.crashed = true
	for k, vs := range kv.values {
		for len(vs) > 0 && vs[len(vs)-1].version > kv.flushed {
			vs = vs[:len(vs)-1]
		}
		if len(vs) == 0 {
			delete(kv.values, k)
			kv.keysStale = true
		} else {
			kv.values[k] = vs
		}
	}
	kv.version = kv.flushed
}

// Reopen makes the KV usable again after Crash.
func (kv *KV) Reopen() {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	kv.crashed = false
}

// Corrupt makes all later transactions fail with err, as if a table were corrupt.
func (kv *KV) Corrupt(err error) {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	kv.corruptErr = err
}

// Flushed implements raftstate.KV.
func (kv *KV) Flushed() uint64 {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	return kv.flushed
}

// Flush implements raftstate.KV.
func (kv *KV) Flush(_ context.Context, version uint64) error {
	time.Sleep(kv.FlushTime) // simulates a slow flush
	kv.mu.Lock()
	defer kv.mu.Unlock()
	if kv.crashed {
		return ErrCrashed
	}
	kv.flushed = max(kv.flushed, kv.version)
	return nil
}

// Begin implements raftstate.KV.
func (kv *KV) Begin(write bool) raftstate.Txn {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	return &memTxn{kv: kv, readVersion: kv.version, write: write, writes: map[string][]byte{}, err: kv.corruptErr}
}

type memTxn struct {
	kv          *KV
	readVersion uint64
	write       bool
	writes      map[string][]byte
	size        int
	ended       bool
	err         error
}

func (t *memTxn) Version() uint64 { return t.readVersion }

func (t *memTxn) Err() error { return t.err }

func (t *memTxn) Get(key []byte) ([]byte, error) {
	if v, ok := t.writes[string(key)]; ok {
		return v, nil
	}
	t.kv.mu.Lock()
	defer t.kv.mu.Unlock()
	if t.kv.crashed {
		return nil, ErrCrashed
	}
	return t.kv.valueAt(string(key), t.readVersion), nil
}

func (kv *KV) valueAt(key string, version uint64) []byte {
	vs := kv.values[key]
	for i := len(vs) - 1; i >= 0; i-- {
		if vs[i].version <= version {
			return vs[i].value
		}
	}
	return nil
}

func (t *memTxn) Set(key, value []byte) error {
	if !t.write || t.ended {
		return errors.New("transaction is read-only or already finished")
	}
	t.size += len(key) + len(value)
	if t.kv.Limit > 0 && t.size > t.kv.Limit {
		return raftstate.ErrTxnTooBig
	}
	t.writes[string(key)] = value
	return nil
}

func (t *memTxn) Delete(key []byte) error { return t.Set(key, nil) }

func (t *memTxn) Commit() error {
	m := t.kv
	time.Sleep(m.CommitTime) // simulates a slow commit
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return ErrCrashed
	}
	if t.ended || len(t.writes) == 0 || t.err != nil {
		return t.err
	}
	t.ended = true
	m.version++
	for k, v := range t.writes {
		if _, ok := m.values[k]; !ok {
			m.keys = append(m.keys, k)
			m.keysStale = true
		}
		m.values[k] = append(m.values[k], memVersion{m.version, v})
	}
	if m.AutoFlush > 0 && m.version > m.AutoFlush {
		m.flushed = max(m.flushed, m.version-m.AutoFlush)
	}
	return nil
}

func (t *memTxn) Discard() { t.ended = true }

func (t *memTxn) Iterate(prefix []byte) fsm.Iterator {
	m := t.kv
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.keysStale {
		m.keys = m.keys[:0]
		for k := range m.values {
			m.keys = append(m.keys, k)
		}
		slices.Sort(m.keys)
		m.keysStale = false
	}
	var keys []string
	p := string(prefix)
	from, _ := slices.BinarySearch(m.keys, p)
	for _, k := range m.keys[from:] {
		if !strings.HasPrefix(k, p) {
			break
		}
		if _, own := t.writes[k]; !own && m.valueAt(k, t.readVersion) != nil {
			keys = append(keys, k)
		}
	}
	for k, v := range t.writes {
		if v != nil && strings.HasPrefix(k, p) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return &memIterator{t: t, keys: keys}
}

type memIterator struct {
	t    *memTxn
	keys []string
	i    int
}

func (i *memIterator) Seek(key []byte)        { i.i, _ = slices.BinarySearch(i.keys, string(key)) }
func (i *memIterator) Valid() bool            { return i.i < len(i.keys) }
func (i *memIterator) Next()                  { i.i++ }
func (i *memIterator) Key() []byte            { return []byte(i.keys[i.i]) }
func (i *memIterator) Value() ([]byte, error) { return i.t.Get([]byte(i.keys[i.i])) }
func (i *memIterator) Close()                 {}
