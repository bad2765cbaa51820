package object

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// referencedDataIDs returns the data IDs referenced by the records or garbage list of any group.
func (s *testStore) referencedDataIDs() map[id.Data]bool {
	s.t.Helper()
	all := map[id.Data]bool{}
	for g := uint32(1); g <= s.meta.Groups(); g++ {
		for _, q := range []*metapb.Query{
			{Op: &metapb.Query_ScanData{ScanData: &metapb.ScanData{Limit: 10_000}}},
			{Op: &metapb.Query_ScanGarbage{ScanGarbage: &metapb.ScanGarbage{Limit: 10_000}}},
		} {
			a, err := s.meta.Query(s.t.Context(), g, q)
			must(s.t, err)
			for _, d := range a.Data {
				name, err := id.FromBytes[id.Data](d.DataId)
				must(s.t, err)
				all[name] = true
			}
		}
	}
	return all
}

// TestConcurrentCompleteAndAbortHaveOneWinner races two completions with different parts, an abort
// and a part upload. The result must be either no object or the object from one completion, with no
// orphaned shards.
func TestConcurrentCompleteAndAbortHaveOneWinner(t *testing.T) {
	rounds := 60
	if testing.Short() {
		rounds = 15
	}
	s := newStore(t)
	won, lost := 0, 0
	for range rounds {
		up := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
		one, two := s.randomBytes(20_000), s.randomBytes(30_000)
		first, second := s.mustUploadPart("k", up, 1, one, nil), s.mustUploadPart("k", up, 2, two, nil)
		another := s.randomBytes(25_000)
		var (
			all  sync.WaitGroup
			errs [2]error
			res  [2]PutResult
		)
		var gates []chan struct{}
		do := func(f func()) {
			gate := make(chan struct{})
			gates = append(gates, gate)
			all.Go(func() { <-gate; f() })
		}
		for i, parts := range [][]CompletePart{{first}, {second}} {
			do(func() {
				res[i], errs[i] = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: parts})
			})
		}
		do(func() { _ = s.AbortUpload(t.Context(), "b", "k", up) }) // fails if a completion wins
		do(func() {
			_, err := s.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "k", UploadID: up, Number: 1, Body: bytes.NewReader(another), Size: int64(len(another))})
			if err != nil && !kind.Is(err, kind.NoSuchUpload) {
				t.Errorf("re-uploading a part: %v", err)
			}
		})
		for _, i := range s.rand.Perm(len(gates)) {
			close(gates[i])
			for range s.rand.IntN(100) {
				runtime.Gosched()
			}
		}
		all.Wait()
		if errs[0] == nil && errs[1] == nil {
			t.Fatal("two completions with different parts both succeeded")
		}
		body, r, err := s.get(GetRequest{Key: "k"})
		switch {
		case errs[0] == nil && (!bytes.Equal(body, one) || r.ETag != res[0].ETag), errs[1] == nil && (!bytes.Equal(body, two) || r.ETag != res[1].ETag):
			t.Fatalf("the object is not the one that was acknowledged: %d bytes, %v", len(body), err)
		case errs[0] != nil && errs[1] != nil:
			lost++
			wantKind(t, err, kind.NoSuchKey)
		default:
			won++
			_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
			must(t, err)
		}
	}
	if won == 0 || lost == 0 {
		t.Errorf("%d rounds completed and %d aborted; want both outcomes", won, lost)
	}
	known := s.referencedDataIDs()
	for _, d := range s.drives {
		for _, shard := range s.listDataIDs(d) {
			if !known[shard] {
				t.Fatalf("shard %s is not referenced by any record or garbage entry", shard)
			}
		}
	}
}
