package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// bucketCountStore maintains a BucketCounter, as a replica does, and counts iterator steps.
type bucketCountStore struct {
	*MapStore
	counter BucketCounter
	steps   int
}

func (s *bucketCountStore) BucketCounter() *BucketCounter { return &s.counter }

func (s *bucketCountStore) Set(key, value []byte) error {
	if err := s.counter.BeforeWrite(s, key, false); err != nil {
		return err
	}
	return s.MapStore.Set(key, value)
}

func (s *bucketCountStore) Delete(key []byte) error {
	if err := s.counter.BeforeWrite(s, key, true); err != nil {
		return err
	}
	return s.MapStore.Delete(key)
}

func (s *bucketCountStore) Iterate(prefix []byte) Iterator {
	return &steppedIterator{s.MapStore.Iterate(prefix), s}
}

type steppedIterator struct {
	Iterator
	s *bucketCountStore
}

func (i *steppedIterator) Next() { i.s.steps++; i.Iterator.Next() }

// A store with a BucketCounter must return the same results as one without, and scan the buckets
// only once after each reset.
func TestBucketsAreCountedOnce(t *testing.T) {
	const limit = 40
	kept, plain := &bucketCountStore{MapStore: NewMapStore()}, NewMapStore()
	random := rand.New(rand.NewPCG(1, 2))
	refused, forgotten := 0, 0
	for index := uint64(1); index <= 5000; index++ {
		name := fmt.Sprintf("bucket-%d", random.IntN(2*limit))
		bid := make([]byte, id.Size)
		copy(bid, name)
		var cmd metapb.Command
		switch random.IntN(5) {
		case 0:
			cmd.Op = &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Name: name, Id: bid}}
		case 1:
			cmd.Op = &metapb.Command_MarkBucket{MarkBucket: &metapb.MarkBucket{Name: name, State: metapb.Bucket_DELETING}}
		default:
			cmd.Op = &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{MaxBuckets: limit, Bucket: &metapb.Bucket{Name: name, Id: bid, Owner: "o"}}}
		}
		if random.IntN(500) == 0 {
			kept.counter = BucketCounter{}
			forgotten++
		}
		got, err := Apply(kept, 0, index, &cmd)
		if err != nil {
			t.Fatal(err)
		}
		want, err := Apply(plain, 0, index, &cmd)
		if err != nil {
			t.Fatal(err)
		}
		if got.Kind != want.Kind || kept.Len() != plain.Len() {
			t.Fatalf("command %d: %v with %d records, want %v with %d", index, got, kept.Len(), want, plain.Len())
		}
		if got.Kind == uint32(kind.TooManyBuckets) {
			refused++
		}
	}
	if refused == 0 || forgotten == 0 {
		t.Errorf("test is ineffective: %d rejections, %d counter resets", refused, forgotten)
	}
	if most := (forgotten + 1) * limit; kept.steps > most {
		t.Errorf("%d steps through the buckets, want at most %d", kept.steps, most)
	}
}
