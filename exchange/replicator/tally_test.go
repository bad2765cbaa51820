package replicator_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// TestTallyCountsByStatus checks that SSE-C objects are counted and listed as failures, and that
// replicated versions are counted on both sides.
func TestTallyCountsByStatus(t *testing.T) {
	a, b := newSitePair(t, false)
	sse, err := encrypt.NewSSEC(bytes.Repeat([]byte("k"), 32))
	must(t, err)
	a.put(t, "sealed", "secret", minio.PutObjectOptions{ServerSideEncryption: sse})
	a.put(t, "plain", "x", minio.PutObjectOptions{})
	must(t, a.RemoveObject(t.Context(), "bucket", "plain", minio.RemoveObjectOptions{}))
	a.waitForStatus(t, "sealed", "FAILED", minio.StatObjectOptions{ServerSideEncryption: sse})
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	for {
		got, err := a.scanner.Tally(t.Context(), "bucket", "")
		must(t, err)
		if got.Waiting > 0 { // the delivery has not been recorded yet
			continue
		}
		if got.Total != 4 || got.Versions != 4 || got.Arrived != 3 || got.Failed != 1 || got.SSEC != 1 || got.Uncovered != 0 || got.After != "" ||
			len(got.Examples) != 1 || got.Examples[0].Key != "sealed" || !strings.Contains(got.Examples[0].Reason, "SSE-C") {
			t.Errorf("%+v", got)
		}
		break
	}
	b.put(t, "own", "x", minio.PutObjectOptions{})
	// includes a delete marker
	if got, err := b.scanner.Tally(t.Context(), "bucket", ""); err != nil || got.Versions != 4 || got.Arrived != 3 || got.Uncovered != 1 {
		t.Errorf("the other site: %+v, %v", got, err)
	}
	if got, err := a.scanner.Tally(t.Context(), "bucket", "before"); err != nil || got.Versions != 3 {
		t.Errorf("resuming after a key: %+v, %v", got, err)
	}
}
