package replica

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
	"holdfast/proto/metapb"
)

// countedTxn is a transaction that counts its reads.
type countedTxn struct {
	*fsm.MapStore
	reads int
}

func (t *countedTxn) Get(key []byte) ([]byte, error) { t.reads++; return t.MapStore.Get(key) }
func (t *countedTxn) Version() uint64                { return 0 }
func (t *countedTxn) Commit() error                  { return nil }
func (t *countedTxn) Discard()                       {}
func (t *countedTxn) Err() error                     { return nil }

// A cacheable key is read from the KV only once, and the cache reflects all later writes.
func TestValueCacheAvoidsRepeatedReads(t *testing.T) {
	txn := &countedTxn{MapStore: fsm.NewMapStore()}
	var c raftstate.ValueCache
	s := &raftstate.RangeStore{Txn: txn, Prefix: []byte("range"), Cache: &c}
	key, other := []byte("U0123456789abcdef"), []byte("another key")
	expect := func(want string, reads int) {
		t.Helper()
		got, err := s.Get(key)
		if err != nil || string(got) != want || txn.reads != reads {
			t.Fatalf("got %q, %v after %d reads; want %q after %d", got, err, txn.reads, want, reads)
		}
	}
	expect("", 1)
	expect("", 1) // a missing key is cached too
	value := []byte("one")
	if err := s.Set(key, value); err != nil {
		t.Fatal(err)
	}
	value[0] = 'X' // the cache must have its own copy
	expect("one", 1)
	if err := s.Delete(key); err != nil {
		t.Fatal(err)
	}
	expect("", 1)
	if err := s.Set(key, make([]byte, raftstate.MaxCachedValueLen+1)); err != nil {
		t.Fatal(err)
	}
	if got, _ := s.Get(key); len(got) != raftstate.MaxCachedValueLen+1 || txn.reads != 2 {
		t.Fatalf("a long value: %d bytes after %d reads", len(got), txn.reads)
	}
	for range 2 {
		if _, err := s.Get(other); err != nil {
			t.Fatal(err)
		}
	}
	if txn.reads != 4 {
		t.Fatalf("%d reads, want 4: other keys must not be cached", txn.reads)
	}
}

// smallKV is a KV that allows only a few writes per transaction.
type smallKV struct {
	values    map[string][]byte
	maxWrites int
}

type smallTxn struct {
	*countedTxn
	kv     *smallKV
	writes map[string][]byte
}

func (kv *smallKV) Flushed() uint64                     { return 0 }
func (kv *smallKV) Flush(context.Context, uint64) error { return nil }

func (kv *smallKV) Begin(bool) raftstate.Txn {
	return &smallTxn{countedTxn: &countedTxn{}, kv: kv, writes: map[string][]byte{}}
}

func (t *smallTxn) Get(key []byte) ([]byte, error) {
	if v, ok := t.writes[string(key)]; ok {
		return v, nil
	}
	return t.kv.values[string(key)], nil
}

func (t *smallTxn) Set(key, value []byte) error {
	if _, again := t.writes[string(key)]; !again && len(t.writes) == t.kv.maxWrites {
		return raftstate.ErrTxnTooBig
	}
	t.writes[string(key)] = value
	return nil
}

func (t *smallTxn) Commit() error { maps.Copy(t.kv.values, t.writes); return nil }

// Commands that are reapplied after an aborted transaction must see the original values.
func TestValueCacheDropsUncommittedWrites(t *testing.T) {
	key := func(index uint64) []byte { return fmt.Appendf(nil, "U%016d", (index-1)/2) } // two commands share each key
	kv := &smallKV{values: map[string][]byte{}, maxWrites: 4}
	l := &loop{host: &Host{}, drive: DriveHandle{KV: kv}, in: &inbox{wake: make(chan struct{}, 1)}, cfg: &Config{
		Apply: func(s fsm.Store, _ uint32, index uint64, _ *metapb.Command) (*metapb.Result, error) {
			v, err := s.Get(key(index))
			if err == nil {
				err = s.Set(key(index), append(bytes.Clone(v), '+'))
			}
			if err == nil {
				err = s.Set(fmt.Append(nil, index), []byte{1})
			}
			return &metapb.Result{}, err
		},
	}}
	r := &replica{group: 1, id: 1}
	command, err := proto.Marshal(&metapb.Command{NowMs: 1})
	if err != nil {
		t.Fatal(err)
	}
	var entries []*pb.Entry
	for n := range uint64(8) {
		entries = append(entries, raftlog.NewEntry(pb.EntryNormal, history.EntryID{Index: n + 1, Term: 1}, command))
	}
	if err := newApplier(l).applyJobs([]applyJob{{r: r, entries: entries}}); err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if got := kv.values[string(raftstate.RangePrefix(0))+string(key(e.GetIndex()))]; string(got) != "++" {
			t.Errorf("two commands counted %q", got)
		}
	}
}

// The default limit applies if the drive is full, or if the retained entries would use too much
// memory.
func TestLogSizeLimitFallsBackToDefault(t *testing.T) {
	r := &replica{st: &raftlog.Storage{}}
	l := &loop{cfg: &Config{LogBytes: 10}, drive: DriveHandle{CatchUpLogBytes: 1000}, replicas: map[uint32]*replica{1: r}}
	if room := l.logSizeLimit(); room != 1000 {
		t.Errorf("unexpected log size limit %d", room)
	}
	l.full.Store(true)
	if room := l.logSizeLimit(); room != catchUpLogFactor*10 {
		t.Errorf("unexpected log size limit %d on a full drive", room)
	}
	l.full.Store(false)
	r.st.Refs = make([]raftlog.EntryRef, maxCatchUpEntries+1)
	if room := l.logSizeLimit(); room != catchUpLogFactor*10 {
		t.Errorf("unexpected log size limit %d with too many entries", room)
	}
}
