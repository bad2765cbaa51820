package replicator_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/replicator"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// frozenBucket is a store whose bucket settings never change.
type frozenBucket struct {
	replicator.Store
	bucket *object.BucketInfo
}

func (s frozenBucket) HeadBucket(context.Context, string) (object.BucketInfo, error) {
	return *s.bucket, nil
}

func TestVersionIsPendingUntilNewDestinationHasIt(t *testing.T) {
	slowtest.Integration(t)
	a, _ := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	rules := `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>`
	for n, target := range []string{"other", "dead"} {
		rules += fmt.Sprintf(`<Rule><Priority>%d</Priority><Filter/><Status>Enabled</Status><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>`+
			`<ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication><Destination><Bucket>arn:aws:s3::%s:bucket</Bucket></Destination></Rule>`, n, target)
	}
	before, err := a.Engine.HeadBucket(t.Context(), "bucket")
	must(t, err)
	_, err = a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(rules + `</ReplicationConfiguration>`)}})
	must(t, err)
	// The S3 API calls Begin before it stores the rules, and relies on the scan's start delay. To
	// avoid that race, the test calls Begin afterward with a view of the previous rules.
	scanner, err := replicator.NewScanner(replicator.ScannerConfig{Store: frozenBucket{a.Engine, &before}, Metadata: a.Meta})
	must(t, err)
	must(t, scanner.Begin(t.Context(), "bucket", true))
	a.waitForStatus(t, "before", "PENDING", minio.StatObjectOptions{})

	a.enableReplication(t) // removes the new destination
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
}
