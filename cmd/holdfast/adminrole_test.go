package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// TestRoleCommands checks that a trusted principal gets the role's permissions, and loses them when
// the role is deleted.
func TestRoleCommands(t *testing.T) {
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
	var key struct {
		Access string `json:"access_key"`
		Secret string `json:"secret_key"`
	}
	if err := json.Unmarshal([]byte(do("", "key", "create", "ann", "--json")), &key); err != nil {
		t.Fatal(err)
	}
	trust := filepath.Join(t.TempDir(), "trust.json")
	write := func(principal string) {
		t.Helper()
		text := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + principal + `"},"Action":"sts:AssumeRole"}]}`
		if err := os.WriteFile(trust, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var users []struct{ Arn string }
	if err := json.Unmarshal([]byte(do("", "user", "list", "--json")), &users); err != nil || len(users) != 1 {
		t.Fatal(users, err)
	}
	ann := users[0].Arn
	root := strings.TrimSuffix(ann, "user/ann") + "root"
	write(root)
	do("Created role backup", "role", "create", "backup", trust)
	var shown struct {
		Arn, RoleName            string
		AttachedPolicies         []string
		AssumeRolePolicyDocument struct {
			Statement []struct{ Principal struct{ AWS string } }
		}
	}
	show := func() {
		t.Helper()
		if err := json.Unmarshal([]byte(do("", "role", "show", "backup", "--json")), &shown); err != nil || shown.RoleName != "backup" || len(shown.AssumeRolePolicyDocument.Statement) != 1 {
			t.Fatalf("%+v, %v", shown, err)
		}
	}
	if show(); len(shown.AttachedPolicies) != 0 {
		t.Errorf("a new role has the policies %q", shown.AttachedPolicies)
	}
	checkAccess := func(want bool) {
		t.Helper()
		creds, err := credentials.NewSTSAssumeRole("https://"+r.Address, credentials.STSAssumeRoleOptions{AccessKey: key.Access, SecretKey: key.Secret, RoleARN: shown.Arn, RoleSessionName: "job", Location: "us-east-1"})
		if err != nil {
			t.Fatal(err)
		}
		c, err := minio.New(r.Address, &minio.Options{Creds: creds, Secure: true, Transport: r.HTTP.Transport, Region: "us-east-1"})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.PutObject(t.Context(), "bucket", "key", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		if (err == nil) != want {
			t.Errorf("PutObject with the role: got error %v, want success = %v", err, want)
		}
	}
	do("Role backup now has policy AmazonS3FullAccess", "policy", "attach", "AmazonS3FullAccess", "--role", "backup")
	checkAccess(false) // The role trusts the account, but no policy allows ann to assume roles.
	write(ann)
	do("Role backup now trusts", "role", "create", "backup", trust)
	if show(); shown.AssumeRolePolicyDocument.Statement[0].Principal.AWS != ann || len(shown.AttachedPolicies) != 1 || shown.AttachedPolicies[0] != "AmazonS3FullAccess" {
		t.Errorf("%+v", shown)
	}
	checkAccess(true)
	do(ann, "role", "show", "backup")
	do(shown.Arn, "role", "list")
	do("no longer has", "policy", "detach", "AmazonS3FullAccess", "--role", "backup")
	checkAccess(false)
	do("now has", "policy", "attach", "AmazonS3FullAccess", "--role", "backup")
	do("DeleteConflict", "role", "delete", "backup")
	do("Deleted role backup", "role", "delete", "backup", "--force")
	checkAccess(false)
	do("NoSuchEntity", "role", "show", "backup")
	do("only one of", "policy", "attach", "AmazonS3FullAccess", "--role", "backup", "--user", "ann")
	if out := do("", "role", "list", "--json"); strings.TrimSpace(out) != "[]" {
		t.Errorf("roles are left: %s", out)
	}
}
