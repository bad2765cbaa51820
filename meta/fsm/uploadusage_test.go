package fsm

import (
	"fmt"
	"testing"

	"holdfast/proto/metapb"
)

func TestUploadUsagePageEndsAtPartLimit(t *testing.T) {
	const uploads, parts = 3, maxPage / 2
	s, bucket := NewMapStore(), numberedID(1)
	for i := range uploads {
		upload := numberedID(i + 2)
		key := uploadKey(currentKey(bucket, fmt.Sprint(i))[1:], upload)
		if err := saveRecord(s, key, &metapb.Upload{UploadId: upload}); err != nil {
			t.Fatal(err)
		}
		for n := range uint32(parts) {
			if err := saveRecord(s, partKey(upload, n+1), &metapb.Part{Number: n + 1, Size: 1}); err != nil {
				t.Fatal(err)
			}
		}
	}
	q := &metapb.UploadScan{}
	for page, want := range []uint64{2 * parts, parts} {
		a, err := getUsage(s, bucket, &metapb.GetUsage{Uploads: q})
		if err != nil || a.UploadBytes != want || (len(a.UploadsAfter) > 0) != (page == 0) {
			t.Fatalf("page %d: got %v, %v; want %d bytes", page, a, err, want)
		}
		q.After = a.UploadsAfter
	}
}
