package main

import (
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

func TestBucketUsageAndQuota(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	do := func(want string, args ...string) {
		t.Helper()
		if code, out, errs := runAdmin(t, append([]string{"bucket"}, args...)...); !strings.Contains(out+errs, want) || (code == 0) != (errs == "") {
			t.Errorf("bucket %q: %d %s%s, want %q", args, code, out, errs, want)
		}
	}
	for _, name := range []string{"bucket", "other"} {
		if err := r.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	put := func(key string, size int) string {
		_, err := r.PutObject(t.Context(), "bucket", key, strings.NewReader(strings.Repeat("x", size)), int64(size), minio.PutObjectOptions{})
		return minio.ToErrorResponse(err).Code
	}
	if code := put("a", 3000) + put("b", 3000); code != "" {
		t.Fatal(code)
	}
	do(`"objects":2,"versions":2,"delete_markers":0,"bytes":6000,"upload_bytes":0}`, "usage", "bucket", "--json")
	do("quota           9.77 KiB, 60.0 % used", "quota", "bucket", "10000")
	if code := put("c", 4001); code != "QuotaExceeded" {
		t.Errorf("a write past the quota: %q", code)
	}
	if code := put("c", 4000); code != "" {
		t.Errorf("a write up to the quota: %q", code)
	}
	do("quota           none", "quota", "bucket", "none")
	if code := put("d", 4001); code != "" {
		t.Errorf("a write without a quota: %q", code)
	}
	core := minio.Core{Client: r.Client}
	upload, err := core.NewMultipartUpload(t.Context(), "other", "k", minio.PutObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = core.PutObjectPart(t.Context(), "other", "k", upload, 1, strings.NewReader("part"), 4, minio.PutObjectPartOptions{})
	if err != nil {
		t.Fatal(err)
	}
	do("upload bytes    4 B\nquota           10 B, 40.0 % used", "quota", "other", "10")
	if _, out, errs := runAdmin(t, "usage", "--by-account", "--json"); !strings.Contains(out, `"upload_bytes":4`) {
		t.Errorf("usage omits the incomplete upload: %s%s", out, errs)
	}
	do(`{"buckets":[{"name":"other"`, "list", "--prefix", "ot", "--json")
	do("bucket", "list")
	do("does not exist", "usage", "nothing")
	do("is not a valid size", "quota", "bucket", "much")
	do(`use "none"`, "quota", "bucket", "0")
}
