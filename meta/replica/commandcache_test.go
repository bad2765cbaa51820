package replica

import (
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/fsm"
	"holdfast/meta/raftstate"
	"holdfast/proto/metapb"
)

// fakeTxn is a map-based transaction that can report corruption.
type fakeTxn struct {
	raftstate.Txn
	pairs map[string]string
	err   error
}

func (f *fakeTxn) Set(key, value []byte) error    { f.pairs[string(key)] = string(value); return nil }
func (f *fakeTxn) Delete(key []byte) error        { delete(f.pairs, string(key)); return nil }
func (f *fakeTxn) Get(key []byte) ([]byte, error) { return []byte(f.pairs[string(key)]), nil }
func (f *fakeTxn) Err() error                     { return f.err }

// applyToStores applies one command to each store in turn, as the replicas in a process do. It
// returns how often the state machine ran.
func applyToStores(t *testing.T, size int, stores ...*fakeTxn) (runs int) {
	t.Helper()
	var d raftstate.CommandCache
	for n, m := range stores {
		c, err := d.Get(1, &pb.Entry{Index: new(uint64(7)), Term: new(uint64(3)), Data: []byte{}})
		if err != nil {
			t.Fatal(err)
		}
		res, err := c.ApplyTo(&raftstate.RangeStore{Txn: m, Prefix: fmt.Appendf(nil, "r%d/", n)}, func(s fsm.Store, _ uint32, index uint64, _ *metapb.Command) (*metapb.Result, error) {
			runs++
			return &metapb.Result{Message: fmt.Sprint(index)}, errors.Join(s.Set([]byte("new"), make([]byte, size)), s.Delete([]byte("old")))
		})
		if err != nil || res.GetMessage() != "7" {
			t.Fatal(res, err)
		}
		if _, ok := m.pairs[fmt.Sprintf("r%d/old", n)]; ok || len(m.pairs[fmt.Sprintf("r%d/new", n)]) != size {
			t.Errorf("store %d: %q", n, m.pairs)
		}
	}
	return runs
}

func newFakeTxns(n int) (all []*fakeTxn) {
	for i := range n {
		all = append(all, &fakeTxn{pairs: map[string]string{fmt.Sprintf("r%d/old", i): "x"}})
	}
	return all
}

func TestCommandRunsOncePerProcess(t *testing.T) {
	if runs := applyToStores(t, 100, newFakeTxns(5)...); runs != 1 {
		t.Errorf("command ran %d times, want 1", runs)
	}
	if runs := applyToStores(t, raftstate.MaxEffectsBytes, newFakeTxns(5)...); runs != 5 {
		t.Errorf("command with oversized effects ran %d times, want 5", runs)
	}
}

func TestCommandCacheDistinguishesEntries(t *testing.T) {
	var d raftstate.CommandCache
	seen := map[*raftstate.CachedCommand]bool{}
	for _, at := range [][3]uint64{{1, 7, 3}, {1, 7, 4}, {2, 7, 4}, {1, 7 + raftstate.CommandCacheSlots, 4}, {1, 7, 3}} {
		c, err := d.Get(uint32(at[0]), &pb.Entry{Index: new(at[1]), Term: new(at[2])})
		if err != nil || seen[c] {
			t.Errorf("%v: got error %v or the cached command of another entry", at, err)
		}
		seen[c] = true
	}
}

func TestEffectsFromCorruptStoreAreNotShared(t *testing.T) {
	all := newFakeTxns(3)
	all[0].err = errors.New("damaged")
	if runs := applyToStores(t, 100, all...); runs != 2 {
		t.Errorf("command ran %d times, want 2: effects from the corrupt store were reused", runs)
	}
}

func TestLeaderDecodesCommandOnce(t *testing.T) {
	var d raftstate.CommandCache
	p := newProposal(1, []byte("its bytes"))
	p.cmd = &metapb.Command{Key: "k"}
	r := &replica{group: 1, unindexed: []*proposal{p}}
	r.hard.Term = 3
	e := &pb.Entry{Index: new(uint64(7)), Term: new(uint64(3)), Data: p.data}
	r.assignIndexes([]*pb.Entry{e}, &d)
	if c, err := d.Get(1, e); err != nil || c.Cmd.Key != "k" {
		t.Errorf("command was decoded again: %v", err)
	}
}
