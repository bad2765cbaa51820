package rescue

import (
	"encoding/json"
	"testing"
	"time"

	"holdfast/proto/metapb"
)

func TestEntryEncodesYear10000(t *testing.T) {
	modified := time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)
	v := &version{bucket: &metapb.Bucket{Name: "b"}, manifest: &metapb.Manifest{ModifiedMs: modified.UnixMilli()}}
	if _, err := json.Marshal(v.toEntry()); err != nil {
		t.Error(err)
	}
}
