//go:build integration

package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"holdfast/erasure"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
)

func TestBucketRestoreInAnotherAccount(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	ctx := t.Context()
	account, c := createAccountClient(t, r, "create", "other")
	if err := c.MakeBucket(ctx, "photos", minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
		t.Fatal(err)
	}
	rule := lifecycle.Rule{ID: "logs", Status: "Enabled", RuleFilter: lifecycle.Filter{Prefix: "logs/"}, NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1}}
	if err := c.SetBucketLifecycle(ctx, "photos", &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}); err != nil {
		t.Fatal(err)
	}
	put := func(content string) {
		t.Helper()
		if _, err := c.PutObject(ctx, "photos", "2026/a", strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	put("good")
	then := time.Now()
	time.Sleep(time.Until(then.Truncate(time.Second).Add(time.Second))) // timestamps have one-second resolution
	put("ruined")
	restore := func(wantCode int, want string, args ...string) {
		t.Helper()
		code, out, errs := runAdmin(t, append([]string{"bucket", "restore", "photos", "--to", then.Format(time.RFC3339)}, args...)...)
		if code != wantCode || !strings.Contains(out+errs, want) {
			t.Errorf("%q: exit %d, %s%s; want exit %d and %q", args, code, out, errs, wantCode, want)
		}
	}
	restore(1, "the bucket owner's credentials")

	t.Setenv(secret.EnvUser, account.AccessKey)
	t.Setenv(secret.EnvPassword, account.SecretKey)
	restore(1, "before the bucket's creation time", "--to", "2020-01-01")
	restore(1, `no object in bucket photos has the prefix "2025/"`, "--prefix", "2025/")
	restore(1, "leading slash", "--prefix", "/2026/")
	restore(1, "wildcards", "--prefix", "2026/*")
	restore(0, then.Format("2006-01-02 15:04:05 -0700"), "--prefix", "2026/")
	object, err := c.GetObject(ctx, "photos", "2026/a", minio.GetObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer object.Close()
	if got, err := io.ReadAll(object); err != nil || string(got) != "good" {
		t.Errorf("after the restore: %q, %v", got, err)
	}
}
