package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/api/admin"
	"holdfast/erasure"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
)

// setAdminEnv sets the environment variables that point admin commands to r.
func setAdminEnv(t *testing.T, r *servertest.Server) {
	t.Helper()
	t.Setenv("HOLDFAST_ENDPOINT", "https://"+r.Address)
	t.Setenv("HOLDFAST_CA", r.CA)
	t.Setenv(secret.EnvUser, "tester")
	t.Setenv(secret.EnvPassword, "tester-password")
}

// createAccountClient runs an "admin account" command that creates a root key, and returns the
// account and an S3 client that uses the key.
func createAccountClient(t *testing.T, r *servertest.Server, args ...string) (admin.NewAccount, *minio.Client) {
	t.Helper()
	code, out, errs := runAdmin(t, append([]string{"account"}, append(args, "--json")...)...)
	var a admin.NewAccount
	if code != 0 || json.Unmarshal([]byte(out), &a) != nil {
		t.Fatalf("account %q: %d %s", args, code, errs)
	}
	c, err := minio.New(r.Address, &minio.Options{
		Creds: credentials.NewStaticV4(a.AccessKey, a.SecretKey, ""), Secure: true, Transport: r.HTTP.Transport, Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	return a, c
}

func TestAccountLifecycleAndIsolation(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	made, research := createAccountClient(t, r, "create", "research", "--email", "research@example.com")
	if len(made.ID) != 12 || len(made.Canonical) != 64 || made.Email != "research@example.com" {
		t.Errorf("unexpected account %+v", made.Account)
	}
	ctx := t.Context()
	if err := research.MakeBucket(ctx, "theirs", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := r.MakeBucket(ctx, "ours", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	for name, see := range map[string]struct {
		as    *minio.Client
		other string
	}{"theirs": {research, "ours"}, "ours": {r.Client, "theirs"}} {
		list, err := see.as.ListBuckets(ctx)
		if err != nil || len(list) != 1 || list[0].Name != name {
			t.Errorf("the owner of %s lists %v, %v", name, list, err)
		}
		put := func(bucket string) error {
			_, err := see.as.PutObject(ctx, bucket, "key", strings.NewReader("x"), 1, minio.PutObjectOptions{})
			return err
		}
		if err := put(name); err != nil {
			t.Errorf("the owner of %s cannot write it: %v", name, err)
		}
		if err := put(see.other); !servertest.IsAccessDenied(err) {
			t.Errorf("the owner of %s may write %s: %v", name, see.other, err)
		}
		if _, err := see.as.GetBucketPolicy(ctx, see.other); !servertest.IsAccessDenied(err) {
			t.Errorf("the owner of %s may read the policy of %s: %v", name, see.other, err)
		}
	}
	// The root user of another account cannot use the admin API.
	t.Setenv(secret.EnvUser, made.AccessKey)
	t.Setenv(secret.EnvPassword, made.SecretKey)
	if code, _, errs := runAdmin(t, "account", "list"); code == 0 || !strings.Contains(errs, "root credentials") {
		t.Errorf("another account's root user was not denied the account list: %d %s", code, errs)
	}
	setAdminEnv(t, r)

	_, second := createAccountClient(t, r, "new-key", "research")
	servertest.Eventually(t, "the new key works", func() bool {
		_, err := second.StatObject(ctx, "theirs", "key", minio.StatObjectOptions{})
		return err == nil
	})
	if code, out, errs := runAdmin(t, "account", "disable", "RESEARCH"); code != 0 || !strings.Contains(out, "is DISABLED") {
		t.Errorf("disable: %d %s%s", code, out, errs)
	}
	for _, c := range []*minio.Client{research, second} {
		servertest.Eventually(t, "a disabled account is refused", func() bool {
			_, err := c.ListBuckets(ctx)
			return minio.ToErrorResponse(err).StatusCode == http.StatusForbidden
		})
	}
	if code, _, errs := runAdmin(t, "account", "delete", "research"); code == 0 || !strings.Contains(errs, "still owns buckets") {
		t.Errorf("an account with a bucket was deleted: %d %s", code, errs)
	}
	if code, _, errs := runAdmin(t, "account", "enable", "research"); code != 0 {
		t.Errorf("enable: %s", errs)
	}
	servertest.Eventually(t, "an enabled account works", func() bool {
		return research.RemoveObject(ctx, "theirs", "key", minio.RemoveObjectOptions{}) == nil
	})
	if err := research.RemoveBucket(ctx, "theirs"); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := runAdmin(t, "account", "delete", "research"); code != 0 {
		t.Errorf("delete: %s", errs)
	}
	if code, out, _ := runAdmin(t, "account", "list"); code != 0 || strings.Contains(out, "research") {
		t.Errorf("list after the deletion: %d %s", code, out)
	}
	servertest.Eventually(t, "a deleted account's key is unknown", func() bool {
		_, err := research.ListBuckets(ctx)
		return minio.ToErrorResponse(err).StatusCode == http.StatusForbidden
	})
}
