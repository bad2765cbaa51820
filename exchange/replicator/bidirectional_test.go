package replicator_test

import (
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/object"
	"holdfast/proto/metapb"
)

// waitForEmptyOutbox waits until no events are queued for the other site.
func (s *site) waitForEmptyOutbox(t *testing.T) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		status, err := s.Engine.EventsStatus(t.Context())
		must(t, err)
		waiting := uint64(0)
		for _, box := range status.Outboxes {
			if box.Target == "other" {
				waiting += box.Len()
			}
		}
		if waiting == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d events are still queued", waiting)
		}
	}
}

// TestDeletedVersionsStayDeleted checks that tagging a replica does not recreate its deleted
// original.
func TestDeletedVersionsStayDeleted(t *testing.T) {
	a, b := newSitePair(t, true)
	bodies := map[string]string{"small": "x", "empty": ""}
	for key, body := range bodies {
		version := a.put(t, key, body, minio.PutObjectOptions{})
		a.waitForStatus(t, key, "COMPLETED", minio.StatObjectOptions{})
		must(t, a.RemoveObject(t.Context(), "bucket", key, minio.RemoveObjectOptions{VersionID: version}))
		b.setTag(t, key, "new")
	}
	b.waitForEmptyOutbox(t)
	b.enableReplication(t)
	b.waitForScan(t)
	b.waitForEmptyOutbox(t)
	for key := range bodies {
		if n := a.countVersions(t)[key]; n != 0 {
			t.Errorf("%s was recreated", key)
		}
		b.waitForStatus(t, key, "REPLICA", minio.StatObjectOptions{})
	}
}

// enableReplicaModifications sets rules that replicate changes to replicas but not existing
// objects.
func (s *site) enableReplicaModifications(t *testing.T) {
	t.Helper()
	_, err := s.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>Enabled</Status><SourceSelectionCriteria><ReplicaModifications><Status>Enabled</Status></ReplicaModifications></SourceSelectionCriteria>` +
			`<Destination><Bucket>arn:aws:s3::other:bucket</Bucket></Destination><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`)}})
	must(t, err)
}

// TestRescanRecoversLostChanges checks that a scan replicates tag and legal hold changes whose
// events were lost.
func TestRescanRecoversLostChanges(t *testing.T) {
	a, b := newSitePair(t, true)
	a.put(t, "held", "x", minio.PutObjectOptions{})
	a.put(t, "tagged", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "held", "COMPLETED", minio.StatObjectOptions{})
	a.waitForStatus(t, "tagged", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	b.waitForScan(t)
	for _, s := range []*site{a, b} { // changes made without rules produce no events
		must(t, s.RemoveBucketReplication(t.Context(), "bucket"))
	}
	on := minio.LegalHoldEnabled
	must(t, a.PutObjectLegalHold(t.Context(), "bucket", "held", minio.PutObjectLegalHoldOptions{Status: &on}))
	b.setTag(t, "tagged", "new")
	a.put(t, "quiet", "x", minio.PutObjectOptions{})
	for _, s := range []*site{a, b} {
		s.enableReplicaModifications(t)
		must(t, s.scanner.Begin(t.Context(), "bucket", false))
		s.waitForScan(t)
	}
	a.assertTag(t, "tagged", "new")
	if hold, err := b.GetObjectLegalHold(t.Context(), "bucket", "held", minio.GetObjectLegalHoldOptions{}); err != nil || *hold != on {
		t.Errorf("the other site has the legal hold %v, %v", hold, err)
	}
	if n := b.countVersions(t)["quiet"]; n != 0 {
		t.Error("an object that predates the rules was replicated")
	}
}

// TestRescanDoesNotPropagateDefaultRetention covers a destination with a default retention and a
// replica whose tags came from the source. A rescan must not lock the original.
func TestRescanDoesNotPropagateDefaultRetention(t *testing.T) {
	a, b := newSitePair(t, true)
	days, mode, unit := uint(10), minio.Governance, minio.Days
	must(t, b.SetObjectLockConfig(t.Context(), "bucket", &mode, &days, &unit))
	// send the tags with the version; a later update would also clear the replica's retention
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.setTag(t, "k", "new")
	a.enableReplication(t)
	a.waitForScan(t)
	a.waitForEmptyOutbox(t)
	b.assertTag(t, "k", "new")
	for _, s := range []*site{b, a} {
		time.Sleep(5 * time.Millisecond) // scans are distinguished by their start time
		s.enableReplication(t)
		s.waitForScan(t)
	}
	here, err := a.Engine.Stat(t.Context(), "bucket", "k", "")
	must(t, err)
	there, err := b.Engine.Stat(t.Context(), "bucket", "k", "")
	must(t, err)
	if here.Retention != nil || there.Retention == nil {
		t.Errorf("the retention is %+v, and %+v at the other site", here.Retention, there.Retention)
	}
}

// A tie is broken by comparing the stored tags, which PutObjectTagging leaves in the client's order.
// If the destination sorted them, each site could prefer its own change.
func TestSimultaneousChangesConvergeWithUnsortedTags(t *testing.T) {
	a, b := newSitePair(t, true)
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	a.waitForEmptyOutbox(t)
	changed, err := a.Engine.Update(t.Context(), object.UpdateRequest{Bucket: "bucket", Key: "k", Tags: new("z=1&k=a")})
	must(t, err)
	// Give the other site a change in the same millisecond.
	_, err = b.Engine.AcceptReplica(t.Context(), &object.Replica{Changed: changed.Changed, Adoption: object.Adoption{
		Bucket: "bucket", Key: "k", ID: changed.Identity, Attributes: object.Attributes{Tags: "m=b"}}})
	must(t, err)
	for _, s := range []*site{a, b} {
		must(t, s.Engine.QueueForReplication(t.Context(), "bucket", "other", []object.VersionEntry{{ListEntry: object.ListEntry{Key: "k"}, Identity: changed.Identity}}))
		s.waitForEmptyOutbox(t)
	}
	a.assertTag(t, "k", "a")
	b.assertTag(t, "k", "a")
}

// Release 0.4.0 stored the tags of a replica in sorted order. The original's order must not count as
// a change, because a change would replace the retention that the destination added.
func TestRescanKeepsRetentionOfReplicaWithSortedTags(t *testing.T) {
	a, b := newSitePair(t, false)
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	a.waitForEmptyOutbox(t)
	changed, err := a.Engine.Update(t.Context(), object.UpdateRequest{Bucket: "bucket", Key: "k", Tags: new("z=1&k=a")})
	must(t, err)
	old := object.Attributes{Tags: "k=a&z=1"}
	old.Retention = &object.Retention{Mode: metapb.Retention_GOVERNANCE, Until: time.Now().Add(time.Hour)}
	_, err = b.Engine.AcceptReplica(t.Context(), &object.Replica{Changed: changed.Changed, Adoption: object.Adoption{
		Bucket: "bucket", Key: "k", ID: changed.Identity, Attributes: old}})
	must(t, err)
	must(t, a.Engine.QueueForReplication(t.Context(), "bucket", "other", []object.VersionEntry{{ListEntry: object.ListEntry{Key: "k"}, Identity: changed.Identity}}))
	a.waitForEmptyOutbox(t)
	if got, err := b.Engine.Stat(t.Context(), "bucket", "k", ""); err != nil || got.Retention == nil {
		t.Errorf("the replica has the retention %+v, %v; want governance", got.Retention, err)
	}
}
