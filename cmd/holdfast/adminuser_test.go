package main

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// TestUserGroupAndPolicyCommands checks that a user gains permissions from an attached policy or a
// group, and loses them when they are revoked.
func TestUserGroupAndPolicyCommands(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	do := func(want string, args ...string) string {
		t.Helper()
		code, out, errs := runAdmin(t, args...)
		if !strings.Contains(out+errs, want) || (code == 0) != (errs == "") {
			t.Errorf("%q: %d %s%s, want %q", args, code, out, errs, want)
		}
		return out
	}
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	do("Created user ann", "user", "create", "ann")
	do("already exists", "user", "create", "ann")
	var key struct {
		Access string `json:"access_key"`
		Secret string `json:"secret_key"`
	}
	if err := json.Unmarshal([]byte(do("", "key", "create", "ann", "--json")), &key); err != nil {
		t.Fatal(err)
	}
	ann, err := minio.New(r.Address, &minio.Options{Creds: credentials.NewStaticV4(key.Access, key.Secret, ""), Secure: true, Transport: r.HTTP.Transport, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	checkAccess := func(want bool) {
		t.Helper()
		_, err := ann.PutObject(t.Context(), "bucket", "key", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		if (err == nil) != want {
			t.Errorf("PutObject as ann: got error %v, want success = %v", err, want)
		}
	}
	checkAccess(false)
	document := filepath.Join(t.TempDir(), "policy.json")
	// The first iteration creates the policy, and the others update it.
	for _, effect := range []string{"Allow", "Deny", "Allow", "Deny", "Allow", "Deny", "Allow"} {
		text := `{"Version":"2012-10-17","Statement":[{"Effect":"` + effect + `","Action":"s3:*","Resource":"*"}]}`
		if err := os.WriteFile(document, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		do("Saved policy all from", "policy", "create", "all", document)
		do("User ann now has policy all", "policy", "attach", "all", "--user", "ann")
		checkAccess(effect == "Allow")
	}
	if versions := policyVersions(t, r, "all"); versions != "v7 v6 v5 v4 v3" {
		t.Errorf("after seven changes there are versions %s", versions)
	}
	do("no longer has", "policy", "detach", "all", "--user", "ann")
	checkAccess(false)
	do("Created group staff", "group", "create", "staff")
	do("Group staff now has user ann", "group", "add", "staff", "ann")
	do("Group staff now has policy AmazonS3FullAccess", "policy", "attach", "AmazonS3FullAccess", "--group", "staff")
	checkAccess(true)
	do("ann", "group", "show", "staff")
	do("is now inactive", "key", "disable", "ann", key.Access)
	checkAccess(false)
	do("Inactive", "key", "list", "ann")
	do("is now active", "key", "enable", "ann", key.Access)
	checkAccess(true)
	do("DeleteConflict", "user", "delete", "ann")
	do("Deleted user ann", "user", "delete", "ann", "--force")
	checkAccess(false)
	do("does not exist", "policy", "attach", "nothing", "--group", "staff")
	do("set --user, --group or --role", "policy", "attach", "all")
	do("AmazonS3FullAccess", "policy", "list")
	do("Deleted policy all", "policy", "delete", "all")
	if out := do("", "user", "list", "--json"); strings.TrimSpace(out) != "[]" {
		t.Errorf("users are left: %s", out)
	}
}

// policyVersions returns the version IDs of a policy, newest first, separated by spaces.
func policyVersions(t *testing.T, r *servertest.Server, name string) string {
	t.Helper()
	var policy struct{ Arn string }
	if _, out, errs := runAdmin(t, "policy", "show", name, "--json"); json.Unmarshal([]byte(out), &policy) != nil {
		t.Fatalf("policy show: %s%s", out, errs)
	}
	form := url.Values{"Action": {"ListPolicyVersions"}, "Version": {"2010-05-08"}, "PolicyArn": {policy.Arn}}
	_, text := r.SendRequest(t, servertest.Root, "iam", "POST", "/", form.Encode())
	var names []string
	for _, m := range regexp.MustCompile(`<VersionId>(\w+)<`).FindAllStringSubmatch(text, -1) {
		names = append(names, m[1])
	}
	return strings.Join(names, " ")
}
