package replicator_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// actAsGenericStore makes a site behave like a non-Holdfast store, which ignores version
// descriptors and accepts user credentials. If intercept returns true, it has handled the request.
func actAsGenericStore(s *site, intercept func(w http.ResponseWriter, r *http.Request) bool) {
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept != nil && intercept(w, r) {
			return
		}
		r.Header.Del("X-Holdfast-Replica")
		s.API.ServeHTTP(w, signAsRoot(r))
	})
	s.Handler.Store(&plain)
}

// writeS3Error writes an S3 error response and returns true.
func writeS3Error(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>as asked</Message></Error>")
	return true
}

// countVersions returns the number of versions and delete markers per key.
func (s *site) countVersions(t *testing.T) map[string]int {
	t.Helper()
	all := map[string]int{}
	for o := range s.ListObjects(t.Context(), "bucket", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		must(t, o.Err)
		all[o.Key]++
	}
	return all
}

// waitForScan waits until the bucket has been scanned and all versions found have been delivered.
func (s *site) waitForScan(t *testing.T) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		all, err := s.scanner.Scans(t.Context())
		must(t, err)
		if len(all) == 1 && !all[0].Delivered.IsZero() {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("scan did not finish: %+v", all)
		}
	}
}

// TestGenericStoreReceivesEachVersionOnce checks that rescans create no duplicates, and that
// uploads carry the MD5 that stores with Object Lock require.
func TestGenericStoreReceivesEachVersionOnce(t *testing.T) {
	a, b := newSitePair(t, false)
	unsure := new(atomic.Int64)
	actAsGenericStore(b, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "" {
			unsure.Add(1)
		}
		return false
	})
	a.put(t, "small", "x", minio.PutObjectOptions{})
	a.put(t, "large", strings.Repeat("0123456789", 200_000), minio.PutObjectOptions{})
	a.put(t, "deleted", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "deleted", "COMPLETED", minio.StatObjectOptions{})
	must(t, a.RemoveObject(t.Context(), "bucket", "deleted", minio.RemoveObjectOptions{}))
	a.put(t, "last", "x", minio.PutObjectOptions{})
	for _, key := range []string{"small", "large", "last"} {
		a.waitForStatus(t, key, "COMPLETED", minio.StatObjectOptions{})
	}
	a.waitForScan(t)
	// different keys are not delivered in order
	for end := time.Now().Add(waitTimeout); b.countVersions(t)["deleted"] < 2 && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	want := b.countVersions(t)
	for range 2 {
		time.Sleep(5 * time.Millisecond) // scans are distinguished by their start time
		a.enableReplication(t)
		a.waitForScan(t)
	}
	if got := b.countVersions(t); fmt.Sprint(got) != fmt.Sprint(want) || got["deleted"] != 2 {
		t.Errorf("the other store had %v, and has %v", want, got)
	}
	if n := unsure.Load(); n > 0 {
		t.Errorf("%d uploads had no MD5", n)
	}
}

// TestMisconfiguredTargetKeepsVersionsPending checks that errors caused by a wrong region, bucket
// name or credentials leave versions pending until the problem is fixed.
func TestMisconfiguredTargetKeepsVersionsPending(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	for _, answer := range []struct {
		status int
		code   string
	}{{400, "AuthorizationHeaderMalformed"}, {301, "PermanentRedirect"}, {404, "NoSuchBucket"}, {403, "InvalidAccessKeyId"}, {408, ""}} {
		wrong, tried := new(atomic.Bool), make(chan struct{}, 1000)
		wrong.Store(true)
		actAsGenericStore(b, func(w http.ResponseWriter, r *http.Request) bool {
			if !wrong.Load() {
				return false
			}
			tried <- struct{}{}
			return writeS3Error(w, answer.status, answer.code)
		})
		key := fmt.Sprint("k", answer.status)
		a.put(t, key, "x", minio.PutObjectOptions{})
		<-tried
		<-tried // a second attempt means that the first was rejected
		a.waitForStatus(t, key, "PENDING", minio.StatObjectOptions{})
		wrong.Store(false)
		a.waitForStatus(t, key, "COMPLETED", minio.StatObjectOptions{})
	}
}

// TestBucketErrorIncludesCode checks that the error code is reported even though HEAD responses
// have none.
func TestBucketErrorIncludesCode(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	actAsGenericStore(b, func(w http.ResponseWriter, _ *http.Request) bool {
		return writeS3Error(w, http.StatusBadRequest, "AuthorizationHeaderMalformed")
	})
	store, err := client.New(b.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.HTTP.Certificate().Raw})), "us-east-1", root, 1)
	must(t, err)
	peer := replicator.NewPeer(a.Engine, nil, "other", store, replicator.Permissions{}, slog.New(slog.DiscardHandler))
	page, err := a.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "bucket", Limit: 1})
	must(t, err)
	_, err = peer.SendAll(t.Context(), []*metapb.Event{{Name: object.ReplicaEvent + "Tagging", Key: "before", VersionId: page.Entries[0].Identity[:], Source: &metapb.EventSource{Bucket: "bucket"}}})
	if !client.IsCode(err, "AuthorizationHeaderMalformed") {
		t.Error(err)
	}
}

// TestStoresWithoutTags checks that a store without tag support receives the object, that the
// version is marked FAILED, and that later versions are not blocked.
func TestStoresWithoutTags(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	actAsGenericStore(b, func(w http.ResponseWriter, r *http.Request) bool {
		return r.Header.Get("X-Amz-Tagging") != "" && writeS3Error(w, http.StatusNotImplemented, "NotImplemented")
	})
	a.put(t, "tagged", "x", minio.PutObjectOptions{UserTags: map[string]string{"k": "v"}})
	a.put(t, "after", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "tagged", "FAILED", minio.StatObjectOptions{})
	a.waitForStatus(t, "after", "COMPLETED", minio.StatObjectOptions{})
	if _, err := b.StatObject(t.Context(), "bucket", "tagged", minio.StatObjectOptions{}); err != nil {
		t.Error(err)
	}
}

// TestSupersededVersionClearsFailedStatus checks that an older version does not stay FAILED,
// because a generic store needs only the newest one.
func TestSupersededVersionClearsFailedStatus(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	wrong := new(atomic.Bool)
	wrong.Store(true)
	actAsGenericStore(b, func(w http.ResponseWriter, r *http.Request) bool {
		return wrong.Load() && r.Method == http.MethodPut && writeS3Error(w, http.StatusNotImplemented, "NotImplemented")
	})
	older := a.put(t, "k", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "FAILED", minio.StatObjectOptions{VersionID: older})
	wrong.Store(false)
	a.put(t, "k", "y", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "COMPLETED", minio.StatObjectOptions{})
	a.enableReplication(t)
	a.waitForStatus(t, "k", "", minio.StatObjectOptions{VersionID: older})
}

// TestVersionStaysPendingAfterUnrelatedEvent checks that an event for a target that does not
// receive the version leaves it pending. Scans enqueue every version for all targets.
func TestVersionStaysPendingAfterUnrelatedEvent(t *testing.T) {
	a, _ := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	rule := func(id string, priority int, prefix, store string) string {
		return fmt.Sprintf(`<Rule><ID>%s</ID><Priority>%d</Priority><Filter><Prefix>%s</Prefix></Filter><Status>Enabled</Status><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>`+
			`<Destination><Bucket>arn:aws:s3::%s:bucket</Bucket></Destination></Rule>`, id, priority, prefix, store)
	}
	_, err := a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>` + rule("all", 1, "", "dead") + rule("some", 2, "some/", "other") + `</ReplicationConfiguration>`)}})
	must(t, err)
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "k", "PENDING", minio.StatObjectOptions{})
	page, err := a.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "bucket", Prefix: "k", Limit: 1})
	must(t, err)
	n, err := a.peer.SendAll(t.Context(), []*metapb.Event{{Name: object.ReplicaExisting, Key: "k", VersionId: page.Entries[0].Identity[:], Source: &metapb.EventSource{Bucket: "bucket"}}})
	if n != 1 || err != nil {
		t.Fatal(n, err)
	}
	a.waitForStatus(t, "k", "PENDING", minio.StatObjectOptions{})
}

// TestHighestPriorityRuleWins checks that rule priority also applies to delete markers.
func TestHighestPriorityRuleWins(t *testing.T) {
	a, b := newSitePair(t, false)
	rule := func(id string, priority int, markers string) string {
		return fmt.Sprintf(`<Rule><ID>%s</ID><Priority>%d</Priority><Filter/><Status>Enabled</Status><Destination><Bucket>arn:aws:s3:::bucket</Bucket></Destination>`+
			`<DeleteMarkerReplication><Status>%s</Status></DeleteMarkerReplication></Rule>`, id, priority, markers)
	}
	_, err := a.Engine.UpdateBucket(t.Context(), "bucket", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>` + rule("low", 1, "Enabled") + rule("high", 2, "Disabled") + `</ReplicationConfiguration>`)}})
	must(t, err)
	a.put(t, "kept", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "kept", "COMPLETED", minio.StatObjectOptions{})
	must(t, a.RemoveObject(t.Context(), "bucket", "kept", minio.RemoveObjectOptions{}))
	a.put(t, "kept", "y", minio.PutObjectOptions{}) // delivered after the deletion
	a.waitForStatus(t, "kept", "COMPLETED", minio.StatObjectOptions{})
	if n := b.countVersions(t)["kept"]; n != 2 {
		t.Errorf("the other site has %d versions and markers", n)
	}
}

// leaderlessEngine fails every lookup of the newest version of a key.
type leaderlessEngine struct{ replicator.Engine }

var errNoLeader = errors.New("the group has no leader")

func (l leaderlessEngine) Stat(ctx context.Context, bucket, key, version string) (object.Info, error) {
	if version == "" {
		return object.Info{}, errNoLeader
	}
	return l.Engine.Stat(ctx, bucket, key, version)
}

// TestNewestVersionLookupFailureIsRetried checks that a version is not treated as superseded when
// the lookup of the newest version fails.
func TestNewestVersionLookupFailureIsRetried(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, nil)
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.enableReplication(t)
	page, err := a.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "bucket", Prefix: "k", Limit: 1})
	must(t, err)
	store, err := client.New(b.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.HTTP.Certificate().Raw})), "us-east-1", root, 1)
	must(t, err)
	peer := replicator.NewPeer(leaderlessEngine{a.Engine}, nil, "other", store, replicator.Permissions{}, slog.New(slog.DiscardHandler))
	n, err := peer.SendAll(t.Context(), []*metapb.Event{{Name: object.ReplicaExisting, Key: "k", VersionId: page.Entries[0].Identity[:], Source: &metapb.EventSource{Bucket: "bucket"}}})
	if n != 0 || !errors.Is(err, errNoLeader) {
		t.Errorf("reported %d events as delivered, %v", n, err)
	}
}

// futureEngine reports versions as one hour newer than they are.
type futureEngine struct{ replicator.Engine }

func (e futureEngine) Stat(ctx context.Context, bucket, key, version string) (object.Info, error) {
	i, err := e.Engine.Stat(ctx, bucket, key, version)
	i.ExactModified = i.ExactModified.Add(time.Hour)
	return i, err
}

// TestOlderObjectWithSameDataIsOverwritten checks that an older object with identical data is not
// mistaken for a replica, because its metadata may differ.
func TestOlderObjectWithSameDataIsOverwritten(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, nil)
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	a.put(t, "k", "x", minio.PutObjectOptions{ContentType: "text/new"})
	b.put(t, "k", "x", minio.PutObjectOptions{ContentType: "text/old"})
	a.enableReplication(t)
	for _, step := range []struct {
		engine replicator.Engine
		want   string
	}{{a.Engine, "text/old"}, {futureEngine{a.Engine}, "text/new"}} {
		sendNewest(t, step.engine, a, b, "k", object.ReplicaExisting)
		if info, err := b.StatObject(t.Context(), "bucket", "k", minio.StatObjectOptions{}); err != nil || info.ContentType != step.want {
			t.Errorf("it is %s, want %s, %v", info.ContentType, step.want, err)
		}
	}
}
