package fsm

import (
	"testing"

	"holdfast/proto/metapb"
)

// Thousands of incomplete uploads, even of the same key, must not increase the number of store
// accesses of other operations.
func TestAttack_A18_IncompleteUploadsDoNotSlowOtherOperations(t *testing.T) {
	few, many := costsWithIncompleteUploads(t, 20), costsWithIncompleteUploads(t, 20_000)
	for op, n := range few {
		if many[op] != n || n == 0 {
			t.Errorf("%s accesses the store %d times with 20 incomplete uploads and %d times with 20,000", op, n, many[op])
		}
	}
}

func costsWithIncompleteUploads(t *testing.T, n int) map[string]int {
	t.Helper()
	m := newCostMeter(t)
	part := &metapb.Part{Number: 1, Size: 3, Etag: "e", Inline: []byte("abc"), StreamId: numberedID(1)}
	begin := func(i int) {
		m.command("begin", &metapb.Command{Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: &metapb.Upload{UploadId: numberedID(i), VersionId: numberedID(i)}}}})
		m.command("part", &metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: numberedID(i), Part: part}}})
	}
	for i := range n {
		begin(i + 2)
	}
	m.put(n + 10)
	m.query("get", &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{}}})
	m.query("list", &metapb.Query{Op: &metapb.Query_ListObjects{ListObjects: &metapb.ListObjects{Limit: 10}}})
	m.query("list uploads", &metapb.Query{Op: &metapb.Query_ListUploads{ListUploads: &metapb.ListUploads{Limit: 10}}})
	m.query("list parts", &metapb.Query{Op: &metapb.Query_ListParts{ListParts: &metapb.ListParts{UploadId: numberedID(n / 2), Limit: 10}}})
	m.command("complete", &metapb.Command{Op: &metapb.Command_CompleteUpload{CompleteUpload: &metapb.CompleteUpload{
		UploadId: numberedID(n / 2), Versioning: metapb.Versioning_ENABLED, Parts: []*metapb.CompletePart{{Number: 1, Etag: "e"}}}}})
	m.command("abort", &metapb.Command{Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: numberedID(n/2 + 1)}}})
	m.command("delete", &metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{Versioning: metapb.Versioning_ENABLED, MarkerId: numberedID(n + 11)}}})
	return m.all
}
