package replicator_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/sse"

	"holdfast/exchange/client"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
	"holdfast/proto/metapb"
)

const headerReplica = "X-Holdfast-Replica"

var root = sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}

// receiver is a destination cluster with an object lock bucket and the credentials of a replication
// source for it.
type receiver struct {
	*storetest.Store
	t      *testing.T
	source sigv4.Credentials
}

func newReceiver(t *testing.T) *receiver {
	s := &receiver{Store: storetest.New(t), t: t}
	must(t, s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{ObjectLocking: true}))
	must(t, s.MakeBucket(t.Context(), "other", minio.MakeBucketOptions{ObjectLocking: true}))
	s.source = s.AddReplicationSource(t, "home", false, "bucket")
	return s
}

// signedRequest returns a request signed with c.
func (re *receiver) signedRequest(c sigv4.Credentials, method, target, body string, header ...string) *http.Request {
	re.t.Helper()
	r, err := http.NewRequestWithContext(re.t.Context(), method, re.HTTP.URL+target, strings.NewReader(body))
	must(re.t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	sigv4.Sign(r, c, "us-east-1", "s3", time.Now(), sigv4.UnsignedPayload)
	return r
}

// send sends a request and returns the response status and body.
func (re *receiver) send(r *http.Request) (int, string) {
	re.t.Helper()
	res, err := re.HTTP.Client().Do(r)
	must(re.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(re.t, err)
	return res.StatusCode, string(text)
}

// replicaDescriptor returns the descriptor of a one-byte version with ID n and additional JSON
// fields.
func replicaDescriptor(n int, fields string) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"id":"%032x","modified_ms":%d,"etag":"e","size":1%s}`, n, time.Now().UnixMilli(), fields))
}

// putReplica writes a replica with the source's credentials.
func (re *receiver) putReplica(key string, n int, fields string) {
	re.t.Helper()
	if status, text := re.send(re.signedRequest(re.source, http.MethodPut, "/bucket/"+key, "x", headerReplica, replicaDescriptor(n, fields))); status != http.StatusOK {
		re.t.Fatalf("replica rejected: %d %s", status, text)
	}
}

func (re *receiver) stat(key, version string) object.Info {
	re.t.Helper()
	i, err := re.Engine.Stat(re.t.Context(), "bucket", key, version)
	must(re.t, err)
	return i
}

// TestOnlySourcesCanWriteReplicas checks that users cannot write replicas regardless of their
// permissions, and that sources can do nothing else.
func TestOnlySourcesCanWriteReplicas(t *testing.T) {
	s := newReceiver(t)
	put := []string{headerReplica, replicaDescriptor(1, "")}
	presigned := func(c sigv4.Credentials, signed ...string) *http.Request {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.HTTP.URL+"/bucket/k", strings.NewReader("x"))
		must(t, err)
		for _, text := range signed {
			r.Header.Set(headerReplica, text)
		}
		r.URL = sigv4.Presign(r, c, "us-east-1", "s3", time.Now(), time.Hour)
		r.Header.Set(headerReplica, put[1])
		return r
	}
	unsigned := s.signedRequest(s.source, http.MethodPut, "/bucket/k", "x")
	unsigned.Header.Set(headerReplica, put[1])
	for name, r := range map[string]*http.Request{
		"root":                     s.signedRequest(root, http.MethodPut, "/bucket/k", "x", put...),
		"a presigned URL of root":  presigned(root),
		"a presigned URL":          presigned(s.source),
		"one with the header":      presigned(s.source, put[1]),
		"an unsigned header":       unsigned,
		"another bucket":           s.signedRequest(s.source, http.MethodPut, "/other/k", "x", put...),
		"no bucket":                s.signedRequest(s.source, http.MethodPut, "/missing/k", "x", put...),
		"an upload":                s.signedRequest(s.source, http.MethodPut, "/bucket/k", "x"),
		"a part":                   s.signedRequest(s.source, http.MethodPut, "/bucket/k?partNumber=1&uploadId=x", "x", put...),
		"a copy":                   s.signedRequest(s.source, http.MethodPut, "/bucket/k", "", headerReplica, put[1], "X-Amz-Copy-Source", "/bucket/k"),
		"a read":                   s.signedRequest(s.source, http.MethodGet, "/bucket/k", "", put...),
		"a list":                   s.signedRequest(s.source, http.MethodGet, "/bucket", ""),
		"a deletion":               s.signedRequest(s.source, http.MethodDelete, "/bucket/k", "", put...),
		"a bucket":                 s.signedRequest(s.source, http.MethodPut, "/new", ""),
		"a policy":                 s.signedRequest(s.source, http.MethodPut, "/bucket?policy", "{}"),
		"a look at another bucket": s.signedRequest(s.source, http.MethodGet, "/other?versioning", ""),
	} {
		if status, text := s.send(r); status != http.StatusForbidden {
			t.Errorf("%s: %d %s", name, status, text)
		}
	}
	for o := range s.ListObjects(t.Context(), "bucket", minio.ListObjectsOptions{WithVersions: true, Recursive: true}) {
		t.Errorf("unexpected version %s %s, %v", o.Key, o.VersionID, o.Err)
	}
	for _, target := range []string{"/", "/bucket?versioning"} {
		if status, text := s.send(s.signedRequest(s.source, http.MethodGet, target, "")); status != http.StatusOK || strings.Contains(text, "other") {
			t.Errorf("GET %s: %d %s", target, status, text)
		}
	}
	s.putReplica("k", 1, "")
	must(t, s.Access.RemoveSource(t.Context(), "Home"))
	if status, text := s.send(s.signedRequest(s.source, http.MethodPut, "/bucket/k", "x", put...)); status != http.StatusForbidden {
		t.Errorf("a source that was removed: %d %s", status, text)
	}
}

// TestReplicationWithUserKeyIsReported checks that the operators of both clusters are told how to
// fix replication that uses a user's key.
func TestReplicationWithUserKeyIsReported(t *testing.T) {
	s := newReceiver(t)
	_, text := s.send(s.signedRequest(root, http.MethodPut, "/other/k", "x", headerReplica, replicaDescriptor(1, "")))
	if !strings.Contains(text, "holdfast admin replication source add NAME --buckets other") {
		t.Error(text)
	}
	refused, err := s.Access.RejectedSources(t.Context())
	if err != nil || len(refused) != 1 || refused[0].Bucket != "other" || refused[0].AccessKey != storetest.User {
		t.Errorf("%v, %v", refused, err)
	}
	s.AddReplicationSource(t, "home", false, "other")
	if refused, err = s.Access.RejectedSources(t.Context()); err != nil || len(refused) != 0 {
		t.Errorf("after the command: %v, %v", refused, err)
	}
}

// TestReplicasKeepRetention checks that a replica cannot remove or unlock a locked version,
// whatever its timestamp.
func TestReplicasKeepRetention(t *testing.T) {
	s := newReceiver(t)
	off := metapb.Versioning_SUSPENDED
	_, err := s.Engine.UpdateBucket(t.Context(), "other", object.BucketChange{Versioning: &off})
	if err == nil {
		t.Fatal("versioning of a locked bucket was suspended")
	}
	until := time.Now().Add(10 * time.Minute)
	info, err := s.PutObject(t.Context(), "bucket", "k", strings.NewReader("x"), 1, minio.PutObjectOptions{Mode: minio.Compliance, RetainUntilDate: until, LegalHold: minio.LegalHoldEnabled, SendContentMd5: true})
	must(t, err)
	future := fmt.Sprint(until.Add(4 * time.Minute).UnixMilli()) // later dates would be deferred
	marker := func(n int, more string) {
		text := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"id":"%032x","delete_marker":true,"modified_ms":%s%s}`, n, future, more))
		if status, text := s.send(s.signedRequest(s.source, http.MethodPut, "/bucket/k", "", headerReplica, text)); status != http.StatusOK {
			t.Errorf("%d %s", status, text)
		}
	}
	marker(1, "")
	marker(2, `,"null":true`)
	// Send the same version again without its locks.
	text := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"id":"%s","modified_ms":1,"changed_ms":%s,"etag":"e","size":1,"tags":"a=b"}`, info.VersionID, future))
	if status, text := s.send(s.signedRequest(s.source, http.MethodPut, "/bucket/k", "", headerReplica, text)); status != http.StatusOK {
		t.Errorf("%d %s", status, text)
	}
	if i := s.stat("k", info.VersionID); i.Retention == nil || i.Retention.Mode != metapb.Retention_COMPLIANCE || i.Retention.Until.Unix() != until.Unix() || !i.LegalHold || i.Tags != "a=b" {
		t.Errorf("the version has %+v, tags %q", i.Protection, i.Tags)
	}
}

// TestReplicasFollowUploadRules checks that replicas are subject to the same bucket defaults and
// validation as uploads.
func TestReplicasFollowUploadRules(t *testing.T) {
	s := newReceiver(t)
	must(t, s.SetBucketEncryption(t.Context(), "bucket", sse.NewConfigurationSSES3()))
	days, mode, unit := uint(10), minio.Compliance, minio.Days
	must(t, s.SetObjectLockConfig(t.Context(), "bucket", &mode, &days, &unit))
	s.putReplica("k", 1, `,"headers":{"Set-Cookie":"a=b","content-type":"text/html","Content-Type":"text/plain"},"retention_mode":"GOVERNANCE","retain_until_ms":`+fmt.Sprint(time.Now().Add(time.Minute).UnixMilli()))
	i := s.stat("k", "")
	if len(i.Headers) != 1 || i.Headers["Content-Type"] != "text/plain" {
		t.Errorf("it has the headers %q", i.Headers)
	}
	if i.SSE.Method == 0 {
		t.Error("the replica is not encrypted")
	}
	if i.Retention == nil || i.Retention.Mode != metapb.Retention_COMPLIANCE || time.Until(i.Retention.Until) < 9*24*time.Hour {
		t.Errorf("it has the retention %+v", i.Retention)
	}
	for n, fields := range []string{`,"storage_class":"NONE"`, `,"tags":"a=b&a=c"`, `,"metadata":{"a\nb":"c"}`, `,"metadata":{"a":"c\nd"}`, `,"headers":{"Expires":"\u0001"}`} {
		if status, text := s.send(s.signedRequest(s.source, http.MethodPut, "/bucket/bad", "x", headerReplica, replicaDescriptor(2+n, fields))); status != http.StatusBadRequest {
			t.Errorf("%s: %d %s", fields, status, text)
		}
	}
}

// TestGatewayErrorIsNotReportedAsDenial covers a proxy that fails the first request to the
// destination bucket.
func TestGatewayErrorIsNotReportedAsDenial(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	proxy := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		b.API.ServeHTTP(w, r)
	})
	b.Handler.Store(&proxy)
	info, err := a.Engine.Stat(t.Context(), "bucket", "before", "")
	must(t, err)
	event := &metapb.Event{Name: object.ReplicaExisting, Key: "before", VersionId: info.Identity[:], Source: &metapb.EventSource{Bucket: "bucket"}}
	_, err = a.ssecPeer.SendAll(t.Context(), []*metapb.Event{event}) // this peer has not probed the destination yet
	if !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("got %v, want %v", err, client.ErrUnavailable)
	}
}
