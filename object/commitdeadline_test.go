package object

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
)

// TestSlowWriteIsNotCommitted checks that a write fails after maxCommitDelay, when the orphan sweep
// may have deleted its shards.
func TestSlowWriteIsNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		body := s.randomBytes(100_000)
		u, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: "u"})
		must(t, err)
		write := func() [2]error {
			_, put := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body))})
			_, part := s.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "u", UploadID: u.UploadID, Number: 1, Body: bytes.NewReader(body), Size: int64(len(body))})
			return [2]error{put, part}
		}
		for _, d := range s.drives {
			d.(*nodetest.Drive).SetDelay(nodetest.Commit, maxCommitDelay+time.Second)
		}
		for _, err := range write() {
			if !kind.Is(err, kind.Unavailable) {
				t.Errorf("got %v", err)
			}
		}
		if n := s.countShards(); n != 0 {
			t.Errorf("%d shards were not deleted", n)
		}
		for _, d := range s.drives {
			d.(*nodetest.Drive).SetDelay(nodetest.Commit, maxCommitDelay-time.Second)
		}
		for _, err := range write() {
			must(t, err)
		}
	})
}
