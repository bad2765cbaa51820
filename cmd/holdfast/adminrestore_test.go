package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/tags"

	"holdfast/erasure"
	"holdfast/exchange/restore"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// TestBucketRestore checks that overwrites, deletions, metadata changes and uploads after the
// restore time are undone, for each encryption mode.
func TestBucketRestore(t *testing.T) {
	slowtest.Integration(t)
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	ctx := t.Context()
	if err := r.MakeBucket(ctx, "photos", minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
		t.Fatal(err)
	}
	customer, err := encrypt.NewSSEC(bytes.Repeat([]byte{7}, 32))
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]encrypt.ServerSide{"plain": nil, "sse-s3": encrypt.NewSSE(), "sse-c": customer}
	put := func(key, content string, sse encrypt.ServerSide, meta string) {
		t.Helper()
		o := minio.PutObjectOptions{ServerSideEncryption: sse, ContentType: "text/" + meta, UserMetadata: map[string]string{"Note": meta}, UserTags: map[string]string{"t": meta}}
		if _, err := r.PutObject(ctx, "photos", key, strings.NewReader(content), int64(len(content)), o); err != nil {
			t.Fatal(err)
		}
	}
	remove := func(key string) {
		t.Helper()
		if err := r.RemoveObject(ctx, "photos", key, minio.RemoveObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	large := strings.Repeat("large ", 200_000) // large enough to be stored in shards, not inline
	for kind, sse := range kinds {
		for _, what := range []string{"same", "over written+ü", "deleted", "changed"} {
			put(kind+"/"+what, what+large, sse, "old")
		}
	}
	put("gone/before", "x", nil, "old")
	remove("gone/before")
	then := time.Now()
	// Timestamps have one-second resolution, so make the changes in the next second.
	time.Sleep(time.Until(then.Truncate(time.Second).Add(time.Second))) // version timestamps are compared to the second
	for kind, sse := range kinds {
		put(kind+"/over written+ü", "scrambled", nil, "new")
		remove(kind + "/deleted")
		put(kind+"/changed", "changed"+large, sse, "new")
		put(kind+"/new", "ransom", sse, "new")
	}
	put("gone/before", "again", nil, "new")

	key := filepath.Join(t.TempDir(), "my.key")
	if err := os.WriteFile(key, bytes.Repeat([]byte{7}, 32), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(want string, args ...string) restore.Report {
		t.Helper()
		code, out, errs := runAdmin(t, append([]string{"bucket", "restore", "photos", "--json", "--to", then.Format(time.RFC3339Nano)}, args...)...)
		var got restore.Report
		if err := json.Unmarshal([]byte(out), &got); err != nil {
			t.Fatalf("%v: %s%s", err, out, errs)
		}
		if text := fmt.Sprint(got.Unchanged, got.Restored, got.Deleted, got.Kept, got.Failed); text != want || (code != 0) != (got.Failed > 0) {
			t.Errorf("%q: %s, want %s; exit status %d, %+v", args, text, want, code, got.Problems)
		}
		return got
	}
	run("3 9 4 0 0", "--dry-run", "--sse-c-key", key)
	run("3 9 4 0 0", "--dry-run", "--sse-c-key", key) // the first dry run changed nothing
	run("1 3 0 1 0", "--prefix", "plain/", "--keep-new")
	// A deleted SSE-C object is restored without its key by removing the delete marker. Restoring
	// to a later time does not recreate the marker.
	if got := run("6 4 4 0 2"); got.Noted != 1 || got.Notes[0].Key != "sse-c/deleted" {
		t.Errorf("noted: %+v", got.Notes)
	}
	run("14 2 0 0 0", "--sse-c-key", key)
	run("16 0 0 0 0", "--sse-c-key", key)

	for kind, sse := range kinds {
		for _, what := range []string{"same", "over written+ü", "deleted", "changed"} {
			o := minio.GetObjectOptions{}
			if sse == customer {
				o.ServerSideEncryption = sse
			}
			got, err := r.GetObject(ctx, "photos", kind+"/"+what, o)
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(got)
			info, _ := got.Stat()
			if err != nil || string(text) != what+large || info.ContentType != "text/old" || info.UserMetadata["Note"] != "old" {
				t.Errorf("%s/%s: %d bytes, %s, %v, %v", kind, what, len(text), info.ContentType, info.UserMetadata, err)
			}
			if kind == "sse-s3" != (info.Metadata.Get("X-Amz-Server-Side-Encryption") == "AES256") {
				t.Errorf("%s/%s: %v", kind, what, info.Metadata)
			}
			var tagged *tags.Tags
			if tagged, err = r.GetObjectTagging(ctx, "photos", kind+"/"+what, minio.GetObjectTaggingOptions{}); err != nil || tagged.ToMap()["t"] != "old" {
				t.Errorf("%s/%s: tags %v, %v", kind, what, tagged, err)
			}
		}
		if _, err := r.StatObject(ctx, "photos", kind+"/new", minio.StatObjectOptions{}); minio.ToErrorResponse(err).Code != "NoSuchKey" {
			t.Errorf("%s/new: %v", kind, err)
		}
	}
	for _, c := range [][]string{{"--to is required"}, {"invalid time", "--to", "soon"}, {"in the future", "--to", "2100-01-01"}, {"before the bucket's creation time", "--to", "2020-01-01"}} {
		if code, out, errs := runAdmin(t, append([]string{"bucket", "restore", "photos"}, c[1:]...)...); code == 0 || !strings.Contains(out+errs, c[0]) {
			t.Errorf("%q: %d %s%s", c, code, out, errs)
		}
	}
	if err := r.SuspendVersioning(ctx, "photos"); err == nil {
		t.Error("a bucket with object lock must keep its versioning")
	}
	if err := r.MakeBucket(ctx, "plain", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if code, out, errs := runAdmin(t, "bucket", "restore", "plain", "--to", time.Now().Format(time.DateTime)); code == 0 || !strings.Contains(out+errs, "is not versioned") {
		t.Errorf("%d %s%s", code, out, errs)
	}
}
