package minioadmin_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/replication"

	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/storetest"
)

// startRemoteSite starts a second cluster without TLS, with one versioned and one unversioned
// bucket. It returns the cluster's address and the credentials for replicating to the versioned
// bucket.
func startRemoteSite(t *testing.T) (host string, source sigv4.Credentials) {
	t.Helper()
	s := storetest.New(t)
	for _, bucket := range []string{"copies", "plain"} {
		if err := s.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.EnableVersioning(t.Context(), "copies"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(s.API)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), s.AddReplicationSource(t, "home", false, "copies")
}

// remoteTargetJSON returns a remote target as mc sends it, with extraFields appended.
func remoteTargetJSON(host, bucket, secret, extraFields string) string {
	return `{"endpoint":"` + host + `","credentials":{"accessKey":"` + storetest.User + `","secretKey":"` + secret + `"},"targetbucket":"` + bucket +
		`","secure":false,"path":"auto","api":"s3v4","type":"replication","replicationSync":false,"healthCheckDuration":60000000000,"disableProxy":false` + extraFields + `}`
}

func createVersionedBuckets(t *testing.T, b *fixture, buckets ...string) {
	t.Helper()
	for _, name := range buckets {
		if err := b.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := b.EnableVersioning(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRemoteTargetLifecycle replays the "mc replicate" calls from adding the first rule to removing
// the last.
func TestRemoteTargetLifecycle(t *testing.T) {
	b := newFixture(t)
	host, key := startRemoteSite(t)
	createVersionedBuckets(t, b, "photos", "docs")
	rules := map[string]*replication.Config{}
	for _, bucket := range []string{"photos", "docs"} {
		code, text := b.call("PUT", "set-remote-target?bucket="+bucket, strings.Replace(remoteTargetJSON(host, "copies", key.SecretKey, ""), storetest.User, key.AccessKey, 1), true, false)
		var arn string
		if err := json.Unmarshal([]byte(text), &arn); err != nil || code != http.StatusOK || !strings.HasPrefix(arn, "arn:minio:replication::") || !strings.HasSuffix(arn, ":copies") {
			t.Fatal(code, text, err)
		}
		rules[bucket] = &replication.Config{}
		if err := rules[bucket].AddRule(replication.Options{Priority: "1", RuleStatus: "enable", DestBucket: arn, ReplicateDeletes: "enable", ReplicateDeleteMarkers: "enable", ExistingObjectReplicate: "enable"}); err != nil {
			t.Fatal(err)
		}
		if err := b.SetBucketReplication(t.Context(), bucket, *rules[bucket]); err != nil {
			t.Fatal(err)
		}
	}
	arn := rules["photos"].Rules[0].Destination.Bucket
	if other := rules["docs"].Rules[0].Destination.Bucket; other != arn {
		t.Errorf("one store has the ARNs %s and %s", arn, other)
	}
	code, text := b.call("GET", "list-remote-targets?bucket=photos&type=", "", false, false)
	var all []struct {
		ARN, Endpoint, TargetBucket string
		Credentials                 map[string]string
		Online                      bool `json:"isOnline"`
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil || code != http.StatusOK || len(all) != 1 || all[0].ARN != arn || all[0].Endpoint != host || all[0].Credentials == nil || !all[0].Online {
		t.Errorf("%d %s, %v", code, text, err)
	}
	if _, err := b.PutObject(t.Context(), "photos", "cat", strings.NewReader("meow"), 4, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	m, err := b.GetBucketReplicationMetricsV2(t.Context(), "photos")
	if _, known := m.CurrentStats.Stats[arn]; err != nil || !known || m.CurrentStats.QStats.Curr.Count != 1 {
		t.Errorf("%+v, %v", m, err)
	}
	for method, call := range map[string]string{"GET": "replication/mrf?bucket=photos&node=all", "POST": "replication/diff?bucket=photos"} {
		if code, text := b.call(method, call, "", false, false); code != http.StatusOK || strings.Count(text, `"object":"cat"`) != 1 {
			t.Errorf("%s: %d %s", call, code, text)
		}
	}
	started, err := b.ResetBucketReplicationOnTarget(t.Context(), "photos", 0, arn)
	if err != nil || len(started.Targets) != 1 || started.Targets[0].ResetID == "" {
		t.Errorf("%+v, %v", started, err)
	}
	if now, err := b.GetBucketReplicationResyncStatus(t.Context(), "photos", ""); err != nil || len(now.Targets) != 1 || now.Targets[0].ResyncStatus != "Ongoing" {
		t.Errorf("%+v, %v", now, err)
	}
	// Removing the last rule also removes the store.
	for _, bucket := range []string{"photos", "docs"} {
		if left, err := b.targets.Status(t.Context()); err != nil || len(left) != 1 {
			t.Fatalf("before removing the rules of %s: %+v, %v", bucket, left, err)
		}
		if err := b.RemoveBucketReplication(t.Context(), bucket); err != nil {
			t.Error(err)
		}
	}
	if left, err := b.targets.Status(t.Context()); err != nil || len(left) != 0 {
		t.Errorf("%+v, %v", left, err)
	}
}

// Errors must explain how to fix the problem and must not contain the secret key.
func TestRemoteTargetErrorsAreActionable(t *testing.T) {
	b := newFixture(t)
	host, _ := startRemoteSite(t)
	createVersionedBuckets(t, b, "photos")
	if err := b.MakeBucket(t.Context(), "unversioned", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		from, body string
		want       []string
	}{
		{"unversioned", remoteTargetJSON(host, "copies", storetest.Key, ""), []string{"mc version enable ALIAS/unversioned"}},
		{"missing", remoteTargetJSON(host, "copies", storetest.Key, ""), []string{"NoSuchBucket"}},
		{"photos", remoteTargetJSON(host, "copies", storetest.Key, ""), []string{"holdfast admin replication source add NAME --buckets copies"}},
		{"photos", remoteTargetJSON(host, "plain", storetest.Key, ""), []string{"mc version enable ALIAS/plain"}},
		{"photos", remoteTargetJSON(host, "missing", storetest.Key, ""), []string{"mc mb --with-versioning ALIAS/missing"}},
		{"photos", remoteTargetJSON(host, "copies", "not-the-secret-key", ""), []string{"secret key"}},
		{"photos", remoteTargetJSON(host, "copies", storetest.Key, `,"bandwidthlimit":1000`), []string{"--bandwidth"}},
		{"photos", strings.Replace(remoteTargetJSON(host, "copies", storetest.Key, ""), `"replicationSync":false`, `"replicationSync":true`, 1), []string{"--sync"}},
		{"photos", strings.Replace(remoteTargetJSON(host, "copies", storetest.Key, ""), `"auto"`, `"off"`, 1), []string{"--path off"}},
		{"photos", remoteTargetJSON("store", "photos", storetest.Key, ""), []string{"to itself"}},
		{"photos&update=true&creds=true", remoteTargetJSON(host, "copies", storetest.Key, `,"arn":"arn:minio:replication::none:copies"`), []string{"none"}},
	} {
		code, text := b.call("PUT", "set-remote-target?bucket="+row.from, row.body, true, false)
		if code < 400 || slices.ContainsFunc(row.want, func(s string) bool { return !strings.Contains(text, s) }) {
			t.Errorf("%s: %d %s, want %q", row.from, code, text, row.want)
		}
		if strings.Contains(text, storetest.Key) || strings.Contains(text, "not-the-secret-key") {
			t.Errorf("%s: response contains the secret key", row.from)
		}
	}
	if left, err := b.targets.Status(t.Context()); err != nil || len(left) != 0 {
		t.Errorf("%+v, %v", left, err)
	}
	if _, err := b.ResetBucketReplicationOnTarget(t.Context(), "photos", 0, "arn:minio:replication::none:copies"); err == nil || !strings.Contains(err.Error(), "mc replicate ls") {
		t.Errorf("a resync without a rule: %v", err)
	}
}
