package fsm

import (
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// newMultipartStore returns a store with an object of n 10-byte parts, and a function that queries
// a range of it.
func newMultipartStore(t *testing.T, n int) (s *MapStore, read func(from, to uint64) *metapb.Manifest) {
	t.Helper()
	s = NewMapStore()
	upload, index := numberedID(7), uint64(0)
	apply := func(c *metapb.Command) {
		t.Helper()
		index++
		c.NowMs, c.Bucket, c.Key = 1, numberedID(1), "key"
		// forces several overflow records
		a := applier{s: s, group: 1, index: index, cmd: c, batch: releaseBatch, maxRecordBytes: 8 << 10}
		if r, err := a.apply(); err != nil || r.Kind != 0 {
			t.Fatal(r, err)
		}
	}
	apply(&metapb.Command{Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: &metapb.Upload{UploadId: upload, VersionId: upload, Headers: map[string]string{"Content-Type": "a/b"}}}}})
	complete := &metapb.CompleteUpload{UploadId: upload, Etag: "e"}
	for i := range n {
		data := numberedDataID(i)
		p := &metapb.Part{Number: uint32(i + 1), Size: 10, DataId: data, StreamId: data, WrappedKey: make([]byte, 60), Etag: "0123456789abcdef0123456789abcdef", ModifiedMs: 1,
			Placement: &metapb.Placement{Layout: &metapb.Layout{K: 1, BlockLen: 1024, Length: 26}, Drives: [][]byte{numberedID(1)}}}
		apply(&metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: upload, Part: p}}})
		complete.Parts = append(complete.Parts, &metapb.CompletePart{Number: p.Number, Etag: p.Etag})
	}
	apply(&metapb.Command{Op: &metapb.Command_CompleteUpload{CompleteUpload: complete}})
	return s, func(from, to uint64) *metapb.Manifest {
		q := &metapb.Query{Bucket: numberedID(1), Key: "key", Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{PlaceFrom: from, PlaceTo: to}}}
		a, err := Answer(s, 1, q)
		if err != nil || a.Kind != 0 || len(a.Manifest.GetParts()) != n {
			t.Fatal(a.GetKind(), len(a.GetManifest().GetParts()), err)
		}
		return a.Manifest
	}
}

// Parts that overlap the range are complete. The others have only a number and a size.
func TestRangeQueryDecodesOnlyOverlappingParts(t *testing.T) {
	const parts = 500
	_, read := newMultipartStore(t, parts)
	whole := read(0, 0)
	if head := read(0, 1); head.Parts[parts-1].Etag == "" {
		t.Error("HEAD does not return the details of all parts")
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		from := uint64(rng.IntN(parts * 10))
		to := from + 1 + uint64(rng.IntN(100))
		if to == 1 {
			continue
		}
		got, want := read(from, to), proto.CloneOf(whole)
		for i, p := range want.Parts {
			if begin := uint64(i) * 10; begin+10 <= from || begin >= to {
				want.Parts[i] = &metapb.Part{Number: p.Number, Size: p.Size}
			}
		}
		if !proto.Equal(got, want) {
			t.Fatalf("[%d, %d): got %v\nwant %v", from, to, got, want)
		}
	}
}

// Allocations must depend on the parts that are read, not on the total number of parts.
func TestRangeQueryCostWithManyParts(t *testing.T) {
	cost := func(parts int) (allocations float64, bytes int) {
		_, read := newMultipartStore(t, parts)
		return testing.AllocsPerRun(20, func() { read(uint64(parts-1)*10, uint64(parts-1)*10+5) }), proto.Size(read(5, 10))
	}
	few, small := cost(10)
	many, large := cost(2000)
	if many > few+200 || large > small+2000*8 {
		t.Errorf("10 parts: %.0f allocations, %d bytes; 2000 parts: %.0f allocations, %d bytes", few, small, many, large)
	}
	t.Logf("10 parts: %.0f allocations, %d bytes; 2000 parts: %.0f allocations, %d bytes", few, small, many, large)
}
