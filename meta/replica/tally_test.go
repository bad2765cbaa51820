package replica

import (
	"fmt"
	"testing"

	"holdfast/internal/kind"
	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/meta/raftstate"
	"holdfast/proto/metapb"
)

// iterCountingTxn is a transaction that counts the iterators it creates.
type iterCountingTxn struct {
	countedTxn
	iterators int
}

func (t *iterCountingTxn) Iterate(prefix []byte) fsm.Iterator {
	t.iterators++
	return t.countedTxn.Iterate(prefix)
}

// Creating a bucket must enforce the bucket limit without scanning all buckets each time. This
// applies both to the replica that runs the command and to one that replays its writes.
func TestBucketsAreCountedOncePerReplica(t *testing.T) {
	const limit = 20
	txns := [2]*iterCountingTxn{}
	stores := [2]*raftstate.RangeStore{}
	for i := range stores {
		txns[i] = &iterCountingTxn{countedTxn: countedTxn{MapStore: fsm.NewMapStore()}}
		stores[i] = &raftstate.RangeStore{Txn: txns[i], Prefix: []byte("range"), Cache: &raftstate.ValueCache{}}
	}
	for n := range limit + 1 {
		name := fmt.Sprintf("bucket-%02d", n)
		c := &raftstate.CachedCommand{At: history.EntryID{Index: uint64(n + 1), Term: 1}, Cmd: &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{
			MaxBuckets: limit, Bucket: &metapb.Bucket{Name: name, Id: []byte(name + "1234567"), Owner: "o"},
		}}}}
		for i := range stores { // alternate which replica runs the command
			res, err := c.ApplyTo(stores[(n+i)%2], fsm.Apply)
			if err != nil {
				t.Fatal(err)
			}
			if full := res.Kind == uint32(kind.TooManyBuckets); full != (n == limit) || res.Kind != 0 && !full {
				t.Fatalf("bucket %d: %v", n, res)
			}
		}
	}
	for i := range txns {
		if txns[i].iterators != 1 {
			t.Errorf("replica %d scanned the buckets %d times, want 1", i, txns[i].iterators)
		}
	}
}
