package replicator_test

import (
	"slices"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/replicator"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
)

// TestRulesWithoutTargetAreReportedIdle covers rules stored by release 0.1.0, which accepted any
// rules but replicated nothing. They appear enabled, so the report must flag them.
func TestRulesWithoutTargetAreReportedIdle(t *testing.T) {
	s := storetest.New(t)
	scanner, err := replicator.NewScanner(replicator.ScannerConfig{Store: s.Engine, Metadata: s.Meta})
	must(t, err)
	const rule = `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>Enabled</Status>` +
		`<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication><Destination><Bucket>arn:aws:s3:::elsewhere</Bucket></Destination></Rule></ReplicationConfiguration>`
	for name, documents := range map[string]map[string][]byte{
		"idle":  {object.DocumentReplication: []byte(rule)},
		"works": {object.DocumentReplication: []byte(rule), object.DocumentReplicaStore: []byte("dr")},
		"plain": {},
	} {
		must(t, s.MakeBucket(t.Context(), name, minio.MakeBucketOptions{ObjectLocking: true}))
		_, err := s.Engine.UpdateBucket(t.Context(), name, object.BucketChange{Documents: documents})
		must(t, err)
	}
	all, err := scanner.Report(t.Context())
	must(t, err)
	if len(all) != 1 || all[0].Bucket != "idle" || !all[0].Idle || all[0].Ended.IsZero() {
		t.Errorf("the report has %+v", all)
	}
	if scans, err := scanner.Scans(t.Context()); err != nil || slices.ContainsFunc(scans, func(one replicator.Scan) bool { return one.Idle }) {
		t.Errorf("there are scans of idle buckets: %+v, %v", scans, err)
	}
}
