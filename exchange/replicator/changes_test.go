package replicator_test

import (
	"context"
	"encoding/pem"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"

	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// sendNewest delivers an event for the newest version of a key, reading through the given engine
// instead of the site's own.
func sendNewest(t *testing.T, engine replicator.Engine, from, to *site, key, event string) {
	t.Helper()
	page, err := from.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "bucket", Prefix: key, Limit: 1})
	must(t, err)
	store, err := client.New(to.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: to.HTTP.Certificate().Raw})), "us-east-1", root, 1)
	must(t, err)
	peer := replicator.NewPeer(engine, nil, "other", store, replicator.Permissions{}, slog.New(slog.DiscardHandler))
	defer peer.Close()
	n, err := peer.SendAll(t.Context(), []*metapb.Event{{Name: event, Key: key, VersionId: page.Entries[0].Identity[:], Source: &metapb.EventSource{Bucket: "bucket"}}})
	if n != 1 || err != nil {
		t.Fatalf("delivered %d events, %v", n, err)
	}
}

func (s *site) setTag(t *testing.T, key, value string) {
	t.Helper()
	set, err := tags.NewTags(map[string]string{"k": value}, true)
	must(t, err)
	must(t, s.PutObjectTagging(t.Context(), "bucket", key, set, minio.PutObjectTaggingOptions{}))
}

func (s *site) assertTag(t *testing.T, key, want string) {
	t.Helper()
	set, err := s.GetObjectTagging(t.Context(), "bucket", key, minio.GetObjectTaggingOptions{})
	must(t, err)
	if got := set.ToMap()["k"]; got != want {
		t.Errorf("%s has the tag %q, want %q", key, got, want)
	}
}

// inflatedSizeEngine reports sizes large enough to require a multipart upload.
type inflatedSizeEngine struct{ replicator.Engine }

func (e inflatedSizeEngine) Stat(ctx context.Context, bucket, key, version string) (object.Info, error) {
	i, err := e.Engine.Stat(ctx, bucket, key, version)
	i.Size += 1 << 30
	return i, err
}

// TestGenericStoreReceivesTagUpdates covers large objects and objects that predate the rules.
func TestGenericStoreReceivesTagUpdates(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, nil)
	a.put(t, "large", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "large", "COMPLETED", minio.StatObjectOptions{})
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	a.setTag(t, "large", "new")
	a.put(t, "old", "x", minio.PutObjectOptions{})
	a.setTag(t, "old", "new")
	a.putTwoRules(t, "other", "Enabled", "other", "Enabled")
	sendNewest(t, inflatedSizeEngine{a.Engine}, a, b, "large", "Replica:Changed")
	b.assertTag(t, "large", "new")
	sendNewest(t, a.Engine, a, b, "old", "Replica:Changed")
	b.assertTag(t, "old", "new")
	a.waitForStatus(t, "old", "COMPLETED", minio.StatObjectOptions{})
}

// TestUnsupportedTagsStayFailedAfterRescan checks that a version stays FAILED when a rescan finds
// it at the destination without its tags.
func TestUnsupportedTagsStayFailedAfterRescan(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, func(w http.ResponseWriter, r *http.Request) bool {
		return (r.Header.Get("X-Amz-Tagging") != "" || r.URL.Query().Has("tagging")) && writeS3Error(w, http.StatusNotImplemented, "NotImplemented")
	})
	a.put(t, "tagged", "x", minio.PutObjectOptions{UserTags: map[string]string{"k": "v"}})
	a.waitForStatus(t, "tagged", "FAILED", minio.StatObjectOptions{})
	sendNewest(t, a.Engine, a, b, "tagged", object.ReplicaExisting)
	a.waitForStatus(t, "tagged", "FAILED", minio.StatObjectOptions{})
	// without tags, the copy is complete
	must(t, a.RemoveObjectTagging(t.Context(), "bucket", "tagged", minio.RemoveObjectTaggingOptions{}))
	a.waitForStatus(t, "tagged", "COMPLETED", minio.StatObjectOptions{})
}

// putTwoRules sets two replication rules, each with a target and a delete marker setting.
func (s *site) putTwoRules(t *testing.T, one, oneMarkers, two, twoMarkers string) {
	t.Helper()
	rule := func(priority, target, markers string) string {
		return `<Rule><Priority>` + priority + `</Priority><Filter/><Status>Enabled</Status><Destination><Bucket>arn:aws:s3::` + target + `:bucket</Bucket></Destination>` +
			`<DeleteMarkerReplication><Status>` + markers + `</Status></DeleteMarkerReplication></Rule>`
	}
	_, err := s.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>` + rule("1", one, oneMarkers) + rule("2", two, twoMarkers) + `</ReplicationConfiguration>`)}})
	must(t, err)
}

// TestVersionStaysPendingForSecondTarget checks that a version skipped by one target stays pending
// for the other. Otherwise lifecycle rules could delete it too early.
func TestVersionStaysPendingForSecondTarget(t *testing.T) {
	a, b := newSitePair(t, false)
	a.putTwoRules(t, "other", "Disabled", "dead", "Enabled")
	a.put(t, "k", "x", minio.PutObjectOptions{})
	must(t, a.RemoveObject(t.Context(), "bucket", "k", minio.RemoveObjectOptions{}))
	sendNewest(t, a.Engine, a, b, "k", "Replica:DeleteMarker")
	page, err := a.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "bucket", Prefix: "k", Limit: 1})
	must(t, err)
	if i, _ := a.Engine.Stat(t.Context(), "bucket", "k", page.Entries[0].VersionID); !i.DeleteMarker || i.Replication != "PENDING" {
		t.Errorf("it is %+v", i)
	}
}

// TestDeletingRulesClearsPendingStatus checks that no version stays pending after its rules are
// deleted. Otherwise, under new rules, lifecycle would never expire it.
func TestDeletingRulesClearsPendingStatus(t *testing.T) {
	a, b := newSitePair(t, false)
	a.putTwoRules(t, "dead", "Enabled", "dead", "Enabled")
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "PENDING", minio.StatObjectOptions{})
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	sendNewest(t, a.Engine, a, b, "k", "Replica:Put")
	a.waitForStatus(t, "k", "", minio.StatObjectOptions{})
}

// TestConflictingNullVersionFails covers a key that both sites wrote before versioning was enabled.
func TestConflictingNullVersionFails(t *testing.T) {
	a, b := newSitePair(t, false)
	for _, s := range []*site{a, b} {
		must(t, s.MakeBucket(t.Context(), "old", minio.MakeBucketOptions{}))
	}
	b.AddReplicationSource(t, "other", true, "old")
	put := func(s *site, key string) {
		_, err := s.PutObject(t.Context(), "old", key, strings.NewReader("x"), 1, minio.PutObjectOptions{})
		must(t, err)
	}
	put(a, "both")
	put(b, "both")
	put(a, "one")
	for _, s := range []*site{a, b} {
		must(t, s.EnableVersioning(t.Context(), "old"))
	}
	_, err := a.Engine.UpdateBucket(t.Context(), "old", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>Enabled</Status><ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>` +
			`<Destination><Bucket>arn:aws:s3::other:old</Bucket></Destination><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`)}})
	must(t, err)
	must(t, a.scanner.Begin(t.Context(), "old", true))
	for key, want := range map[string]string{"both": "FAILED", "one": "COMPLETED"} {
		for end := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
			i, err := a.StatObject(t.Context(), "old", key, minio.StatObjectOptions{})
			must(t, err)
			if i.ReplicationStatus == want {
				break
			}
			if i.ReplicationStatus != "" || time.Now().After(end) {
				t.Fatalf("%s has the status %q, want %q", key, i.ReplicationStatus, want)
			}
		}
	}
}

// TestNewRulesSendPendingVersions checks that new rules send the versions left pending by earlier
// rules, which would otherwise never be sent or expire. Other existing versions are not replicated.
func TestNewRulesSendPendingVersions(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	a.put(t, "quiet", "x", minio.PutObjectOptions{})
	must(t, a.RemoveObject(t.Context(), "bucket", "quiet", minio.RemoveObjectOptions{}))
	a.putTwoRules(t, "dead", "Enabled", "dead", "Enabled")
	must(t, a.RemoveObject(t.Context(), "bucket", "before", minio.RemoveObjectOptions{}))
	a.put(t, "waits", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "waits", "PENDING", minio.StatObjectOptions{})
	store, err := client.New(a.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.HTTP.Certificate().Raw})), "us-east-1", root, 1)
	must(t, err)
	_, err = store.DoDocument(t.Context(), http.MethodPut, "bucket", "", map[string][]string{"replication": {""}}, []byte(`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority>`+
		`<Filter/><Status>Enabled</Status><Destination><Bucket>arn:aws:s3::other:bucket</Bucket></Destination><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`))
	must(t, err)
	a.waitForStatus(t, "waits", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	if there := b.countVersions(t); there["quiet"] != 0 || there["waits"] != 1 || there["before"] != 2 {
		t.Errorf("the other site has %v", there)
	}
}

// TestScanPausesForRemovedTarget checks that events dropped for a removed target do not cause
// endless rescans.
func TestScanPausesForRemovedTarget(t *testing.T) {
	a, _ := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	a.waitForScan(t)
	a.putTwoRules(t, "gone", "Enabled", "gone", "Enabled")
	a.put(t, "k", "x", minio.PutObjectOptions{})
	// wait until the scanner has noticed the dropped event
	for end := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		all, err := a.scanner.Scans(t.Context())
		must(t, err)
		if all[0].Delivered.IsZero() {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the dropped event did not trigger a rescan")
		}
	}
	time.Sleep(100 * time.Millisecond) // ten scanner polls
	if n := a.dropped.Load(); n != 1 {
		t.Errorf("%d events were dropped", n)
	}
	a.restored.Store(true)
	a.waitForScan(t)
}

// TestTagUpdateSkipsOlderRemoteVersion covers a destination that holds an older version because the
// newest one did not match the rule's tag filter at first.
func TestTagUpdateSkipsOlderRemoteVersion(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, nil)
	_, err := a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter><Tag><Key>k</Key><Value>v</Value></Tag></Filter><Status>Enabled</Status>` +
			`<Destination><Bucket>arn:aws:s3::other:bucket</Bucket></Destination><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`)}})
	must(t, err)
	a.put(t, "k", "old", minio.PutObjectOptions{UserTags: map[string]string{"k": "v"}})
	a.waitForStatus(t, "k", "COMPLETED", minio.StatObjectOptions{})
	a.put(t, "k", "newer", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "", minio.StatObjectOptions{})
	a.setTag(t, "k", "v")
	a.waitForStatus(t, "k", "COMPLETED", minio.StatObjectOptions{})
	if info, err := b.StatObject(t.Context(), "bucket", "k", minio.StatObjectOptions{}); err != nil || info.Size != 5 {
		t.Errorf("the other store has %d bytes, %v", info.Size, err)
	}
}
