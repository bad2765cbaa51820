package lifecycle

import (
	"testing"

	"holdfast/bucket/replication"
	"holdfast/proto/metapb"
)

// TestRulesWaitForReplication checks that versions and delete markers are kept until they are
// replicated. Otherwise the other site would miss an object or a deletion.
func TestRulesWaitForReplication(t *testing.T) {
	w := newFixture(t, metapb.Versioning_ENABLED, `<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>`)
	rule := func(priority, prefix string) string {
		return `<Rule><Priority>` + priority + `</Priority><Filter><Prefix>` + prefix + `</Prefix></Filter><Status>Enabled</Status><Destination><Bucket>arn:aws:s3:::copies</Bucket></Destination>` +
			`<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule>`
	}
	w.apply(0, &metapb.Command{Op: &metapb.Command_UpdateBucket{UpdateBucket: &metapb.UpdateBucket{Name: "b", Id: padID("b"), Documents: map[string][]byte{replicationDocument: []byte(`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>` + rule("1", "a") + rule("2", "b") + `</ReplicationConfiguration>`)}}}})
	put := func(key, version, status string) {
		w.apply(oneGroup, &metapb.Command{NowMs: w.now.Add(-9 * day).UnixMilli(), Bucket: padID("b"), Key: key, Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
			Versioning: metapb.Versioning_ENABLED, Manifest: &metapb.Manifest{VersionId: padID(version), Etag: "e", Replication: status}}}})
	}
	remove := func(key, status string) {
		w.apply(oneGroup, &metapb.Command{NowMs: w.now.Add(-8 * day).UnixMilli(), Bucket: padID("b"), Key: key, Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{
			Versioning: metapb.Versioning_ENABLED, MarkerId: padID("m" + key), Replication: status}}})
	}
	put("a", "waits", replication.Pending)
	put("a", "failed", replication.Failed)
	put("a", "newest", replication.Completed)
	put("b", "sent", replication.Completed)
	remove("b", replication.Pending)
	put("c", "sent2", replication.Completed)
	remove("c", replication.Completed)
	put("d", "forgotten", replication.Pending) // left pending by a rule that no longer exists
	put("d", "newest2", replication.Completed)
	w.checkResult(w.scanOnce(), Stats{Scanned: 9, Removed: 4, Markers: 1, Walks: 1}, "a/newest a/waits b/- d/newest2")
}

// TestExpirationIsNotReplicated checks that a delete marker created by a rule has the replication
// status Expired.
func TestExpirationIsNotReplicated(t *testing.T) {
	w := newFixture(t, metapb.Versioning_ENABLED, `<Expiration><Days>1</Days></Expiration>`)
	w.put(metapb.Versioning_ENABLED, "a", "v", 3*day, false)
	w.scanOnce()
	a, err := w.Query(t.Context(), oneGroup, &metapb.Query{Bucket: padID("b"), Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Limit: 1, Details: true}}})
	if err != nil || !a.Entries[0].Current.DeleteMarker || a.Entries[0].Details.Replication != replication.Expired {
		t.Errorf("%v, %v", a, err)
	}
}
