package object

import (
	"bytes"
	"slices"
	"sync"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// TestConcurrentIfNoneMatchHasOneWinner races puts, copies and completions with "If-None-Match: *",
// for small and large objects in every versioning state. The losers must get PreconditionFailed and
// leave no orphaned shards.
func TestConcurrentIfNoneMatchHasOneWinner(t *testing.T) {
	for _, versioning := range []metapb.Versioning{metapb.Versioning_UNVERSIONED, metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED} {
		t.Run(versioning.String(), func(t *testing.T) {
			s := newStore(t)
			if versioning != metapb.Versioning_UNVERSIONED {
				s.setVersioning(versioning)
			}
			absent := Condition{IfNoneMatch: "*"}
			for round := range 20 {
				size := []int{100, 20_000}[round%2]
				var bodies [4][]byte
				for i := range bodies {
					bodies[i] = s.randomBytes(size)
				}
				s.put("source", bodies[2], nil)
				up := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
				part := s.mustUploadPart("k", up, 1, bodies[3], nil)
				write := func(body []byte) error {
					_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(size), Condition: absent})
					return err
				}
				var errs [4]error
				var all sync.WaitGroup
				for i, f := range []func() error{
					func() error { return write(bodies[0]) },
					func() error { return write(bodies[1]) },
					func() error {
						_, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "source"}, Bucket: "b", Key: "k", Condition: absent})
						return err
					},
					func() error {
						_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: []CompletePart{part}, Condition: absent})
						return err
					},
				} {
					all.Go(func() { errs[i] = f() })
				}
				all.Wait()
				winner := slices.Index(errs[:], nil)
				if winner < 0 {
					t.Fatalf("no write succeeded: %v", errs)
				}
				for i, err := range errs {
					if i != winner && !kind.Is(err, kind.PreconditionFailed) {
						t.Fatalf("write %d won, but write %d returned %v", winner, i, err)
					}
				}
				if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, bodies[winner]) {
					t.Fatalf("the object does not match winning write %d: %v", winner, err)
				}
				if winner != 3 {
					must(t, s.AbortUpload(t.Context(), "b", "k", up))
				}
				s.listAllVersions(100, true)
			}
			known := s.referencedDataIDs()
			for _, d := range s.drives {
				for _, shard := range s.listDataIDs(d) {
					if !known[shard] {
						t.Fatalf("shard %s is not referenced by any record or garbage entry", shard)
					}
				}
			}
		})
	}
}
