package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/restore"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// TestBucketRestoreWithRetiredKey restores locked versions, which cannot be rotated, and checks that
// each dry run predicts the result.
func TestBucketRestoreWithRetiredKey(t *testing.T) {
	slowtest.Integration(t)
	f := newKeyFixture(t).start()
	setAdminEnv(t, f.Server)
	ctx := t.Context()
	for _, name := range []string{"old", "new"} {
		f.run(ctx, "register s3://vault --name "+name+" --file @"+name, 0)
	}
	objects := []string{"one/overwritten", "one/deleted", "both/overwritten", "both/deleted"}
	for _, name := range objects {
		_, err := f.put(name, "old", minio.PutObjectOptions{Mode: minio.Compliance, RetainUntilDate: time.Now().Add(time.Hour), SendContentMd5: true})
		f.must(err)
	}
	f.run(ctx, "retire s3://vault --name old", 0)
	then := time.Now().Unix()
	servertest.Eventually(t, "the next second", func() bool { return time.Now().Unix() > then })
	for _, prefix := range []string{"one/", "both/"} {
		f.mustPut(prefix+"overwritten", "new")
		f.must(f.RemoveObject(ctx, "vault", prefix+"deleted", minio.RemoveObjectOptions{}))
	}
	check := func(prefix string, restored, failed int64, keys ...string) {
		t.Helper()
		args := []string{"bucket", "restore", "vault", "--json", "--parallel", "1", "--prefix", prefix, "--to", fmt.Sprint("@", then)}
		for _, key := range keys {
			args = append(args, "--sse-c-key", f.files[key])
		}
		var reports [2]restore.Report
		for i, dryRun := range []string{"--dry-run=true", "--dry-run=false"} {
			code, out, errs := runAdmin(t, append(args, dryRun)...)
			f.must(json.Unmarshal([]byte(out), &reports[i]))
			if r := reports[i]; r.Restored != restored || r.Failed != failed || (code == 0) != (failed == 0) {
				t.Fatalf("%s %s: exit status %d, want %d restored and %d failed:\n%s%s", prefix, dryRun, code, restored, failed, out, errs)
			}
		}
		if !reflect.DeepEqual(reports[0], reports[1]) {
			t.Errorf("%s: the dry run reported %+v, but the result is %+v", prefix, reports[0], reports[1])
		}
	}
	check("one/", 1, 1, "old")
	check("both/", 2, 0, "other", "old", "new")
	check("both/", 0, 0, "other", "old", "new")
	for name, key := range map[string]string{"one/deleted": "old", "both/overwritten": "new", "both/deleted": "new"} {
		if _, err := f.StatObject(ctx, "vault", name, minio.StatObjectOptions{ServerSideEncryption: f.keys[key]}); err != nil {
			t.Errorf("the key %s does not open %s: %v", key, name, err)
		}
	}
}
