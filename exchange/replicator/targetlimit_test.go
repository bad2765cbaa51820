package replicator_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/object"
)

// Release 0.4.0 accepted rules that select more targets than a command can have.
func TestWriteExplainsTooManyStoredTargets(t *testing.T) {
	a, _ := newSitePair(t, false)
	var rules strings.Builder
	for n := range 9 {
		fmt.Fprintf(&rules, `<Rule><Priority>%d</Priority><Filter/><Status>Enabled</Status><Destination><Bucket>arn:aws:s3::dr%[1]d:bucket</Bucket></Destination>`+
			`<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule>`, n)
	}
	doc := "<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>" + rules.String() + "</ReplicationConfiguration>"
	_, err := a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(doc)}})
	must(t, err)
	_, putErr := a.PutObject(t.Context(), "bucket", "key", strings.NewReader("x"), 1, minio.PutObjectOptions{})
	for _, err := range []error{putErr, a.RemoveObject(t.Context(), "bucket", "before", minio.RemoveObjectOptions{})} {
		if err == nil || !strings.Contains(err.Error(), "replication and notification rules select 9 targets") {
			t.Errorf("got %v, want an error that names the cause", err)
		}
	}
	a.enableReplication(t)
	a.put(t, "key", "x", minio.PutObjectOptions{})
}
