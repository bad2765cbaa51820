//go:build integration

package rescue

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/exchange/client"
	"holdfast/internal/testsupport/servertest"
	"holdfast/scripts/stored/set"
)

func newTestStore(t *testing.T, srv *servertest.Server) *Store {
	t.Helper()
	ca, err := os.ReadFile(srv.CA)
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New("https://"+srv.Address, string(ca), "us-east-1", servertest.Root, 4)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return NewStore(c, "us-east-1", "", "", t.TempDir())
}

// listVersionHashes returns the SHA-256 of every version in bucket, grouped by key, newest first.
func listVersionHashes(t *testing.T, srv *servertest.Server, bucket string) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	for o := range srv.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		if o.Err != nil {
			t.Fatal(o.Err)
		}
		if o.IsDeleteMarker {
			all[o.Key] = append(all[o.Key], "marker")
			continue
		}
		sum, err := hashObject(t.Context(), srv, bucket, o.Key, minio.GetObjectOptions{VersionID: o.VersionID})
		if minio.ToErrorResponse(err).Code == "InvalidRequest" || minio.ToErrorResponse(err).Code == "BadRequest" {
			key, keyErr := encrypt.NewSSEC(set.CustomerKey())
			if keyErr != nil {
				t.Fatal(keyErr)
			}
			sum, err = hashObject(t.Context(), srv, bucket, o.Key, minio.GetObjectOptions{VersionID: o.VersionID, ServerSideEncryption: key})
		}
		if err != nil {
			t.Fatalf("%s/%s: %v", bucket, o.Key, err)
		}
		all[o.Key] = append(all[o.Key], sum)
	}
	return all
}

func hashObject(ctx context.Context, srv *servertest.Server, bucket, key string, opts minio.GetObjectOptions) (string, error) {
	o, err := srv.GetObject(ctx, bucket, key, opts)
	if err != nil {
		return "", err
	}
	defer o.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, o)
	return hex.EncodeToString(sum.Sum(nil)), err
}

// TestStoreReceivesVersionsInOrder rescues the 0.2.0 data set to a server and checks that version
// order, tags and locks are preserved. A second run must send nothing.
func TestStoreReceivesVersionsInOrder(t *testing.T) {
	s, cfg := openReleasedSet(t, releasedSets+"/0.2.0/server")
	there := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	for _, key := range []string{"payroll", "rotated"} {
		if code, text := there.SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/master-keys/create?name="+key, ""); code != 200 {
			t.Fatalf("%d %s", code, text)
		}
	}
	store := newTestStore(t, there)
	cfg.Target, cfg.Has, cfg.List = store, store.Has, t.TempDir()
	report, err := Run(t.Context(), cfg)
	if err != nil || !report.IsComplete() {
		t.Fatalf("%v, %+v", err, report)
	}
	sums := map[string]string{} // by bucket, key and version
	for _, o := range s.Objects {
		sums[o.Bucket+"/"+o.Key+"?"+o.Version] = o.SHA256
	}
	got := map[string]map[string][]string{}
	for _, bucket := range []string{"plain", "sealed", "versions", "suspended", "locked"} {
		got[bucket] = listVersionHashes(t, there, bucket)
	}
	for _, o := range s.Objects {
		if has := got[o.Bucket]; has != nil && !slices.Contains(has[o.Key], o.SHA256) {
			t.Errorf("%s/%s version %s is not there: %q", o.Bucket, o.Key, o.Version, has[o.Key])
		}
	}
	want := []string{} // in the order written by scripts/stored
	for _, size := range []int{40, 0, 10_000, 20, 10} {
		sum := sha256.Sum256(set.Content(size))
		want = append(want, hex.EncodeToString(sum[:]))
	}
	want[1] = "marker"
	if !slices.Equal(got["versions"]["key"], want) {
		t.Errorf("the versions of a key are %q, want %q", got["versions"]["key"], want)
	}
	if tags, err := there.GetObjectTagging(t.Context(), "plain", "inlined", minio.GetObjectTaggingOptions{}); err != nil || fmt.Sprint(tags.ToMap()) != "map[a:1 b:2]" {
		t.Errorf("tags: %v, %v", tags, err)
	}
	if mode, until, err := there.GetObjectRetention(t.Context(), "locked", "compliance", ""); err != nil || *mode != minio.Compliance || until.Year() != 2999 {
		t.Errorf("retention: %v, %v, %v", mode, until, err)
	}
	if hold, err := there.GetObjectLegalHold(t.Context(), "locked", "held", minio.GetObjectLegalHoldOptions{}); err != nil || *hold != minio.LegalHoldEnabled {
		t.Errorf("legal hold: %v, %v", hold, err)
	}
	again, err := Run(t.Context(), cfg)
	if err != nil || !again.IsComplete() || again.PreviouslyRecovered != again.States[Recovered] {
		t.Errorf("the second run: %v, %+v", err, again)
	}
	if more := listVersionHashes(t, there, "versions"); len(more["key"]) != len(want) {
		t.Errorf("the second run has sent versions again: %q", more["key"])
	}
}

// SSE-C objects must not be sent to a store without TLS, and must not be stored there unencrypted.
func TestStoreRequiresTLSForSSEC(t *testing.T) {
	_, cfg := openReleasedSet(t, releasedSets+"/0.2.0/server")
	there := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	c, err := client.New("http://"+there.Address, "", "us-east-1", servertest.Root, 4)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	store := NewStore(c, "us-east-1", "one", "from/", t.TempDir())
	cfg.Target, cfg.Has, cfg.List, cfg.Buckets = store, store.Has, t.TempDir(), []string{"sealed", "plain"}
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range report.Problems {
		if e.State != Refused || e.Encryption == "SSE-C" && !strings.Contains(e.Reason, "https://") {
			t.Errorf("%s: %s", e.Key, e.Reason)
		}
	}
	got := listVersionHashes(t, there, "one")
	if len(got["from/plain/a directory/é + & = ?"]) != 1 || len(got["from/sealed/s3-1000"]) != 1 || len(got["from/sealed/customer-1000"]) != 0 {
		t.Errorf("the store has %d keys: %v", len(got), got)
	}
	if v, err := there.GetBucketVersioning(t.Context(), "one"); err != nil || !v.Enabled() {
		t.Errorf("versioning is not enabled on the shared target bucket: %+v, %v", v, err)
	}
	if _, err := os.Stat(filepath.Join(cfg.List, ListFileName)); err != nil {
		t.Error(err)
	}
}

// Resending from a directory must give the same result as rescuing from the drives. Versions that
// were saved encrypted are decrypted with the given key.
func TestResendUploadsSavedVersions(t *testing.T) {
	s, cfg := openReleasedSet(t, releasedSets+"/0.2.0/server")
	keys, dir := cfg.CustomerKeys, t.TempDir()
	cfg.CustomerKeys = nil
	rescueToDir(t, cfg, dir)
	there := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	for _, key := range []string{"payroll", "rotated"} {
		if code, text := there.SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/master-keys/create?name="+key, ""); code != 200 {
			t.Fatalf("%d %s", code, text)
		}
	}
	store := newTestStore(t, there)
	for _, run := range []string{"first", "second"} {
		report, err := Resend(t.Context(), dir, Config{CustomerKeys: keys, Target: store, Has: store.Has, List: filepath.Join(dir, "sent")})
		if err != nil || !report.IsComplete() || report.States[Recovered].Versions < 30 || (report.PreviouslyRecovered.Versions > 0) != (run == "second") {
			t.Fatalf("the %s run: %v, %+v", run, err, report)
		}
	}
	for _, bucket := range []string{"plain", "sealed", "versions", "suspended", "locked"} {
		got := listVersionHashes(t, there, bucket)
		for _, o := range s.Objects {
			if o.Bucket == bucket && !slices.Contains(got[o.Key], o.SHA256) {
				t.Errorf("%s/%s version %s is not there", o.Bucket, o.Key, o.Version)
			}
		}
		if bucket == "versions" && (len(got["key"]) != 5 || got["key"][1] != "marker") {
			t.Errorf("the versions of a key are %q", got["key"])
		}
	}
	if mode, _, err := there.GetObjectRetention(t.Context(), "locked", "compliance", ""); err != nil || *mode != minio.Compliance {
		t.Errorf("retention: %v, %v", mode, err)
	}
}
