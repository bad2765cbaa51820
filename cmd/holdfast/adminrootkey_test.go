//go:build integration

package main

import (
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
)

func TestKeyCommandsManageRootKeys(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	id := servertest.XMLElement(r.CallIAM(t, "CreateAccessKey"), "AccessKeyId")
	run := func(wantOK bool, want string, args ...string) string {
		t.Helper()
		code, out, errs := runAdmin(t, append([]string{"key"}, args...)...)
		if (code == 0) != wantOK || !strings.Contains(out+errs, want) {
			t.Errorf("key %q: exit code %d, output %q, want %q", args, code, out+errs, want)
		}
		return out
	}
	run(true, id, "list", "--root")
	run(true, "of the root user is now inactive", "disable", "--root", id)
	run(true, "Inactive", "list", "--root")
	run(true, "of the root user is now active", "enable", "--root", id)
	run(false, "", "list", "--root", "ann")
	run(false, "", "delete", id)
	run(true, "Deleted key "+id+" of the root user", "delete", "--root", id)
	if out := run(true, "", "list", "--root"); strings.Contains(out, id) {
		t.Errorf("the deleted key is still listed:\n%s", out)
	}

	// With a user's credentials, IAM would return that user's keys, which could be mistaken for the
	// root user's keys.
	r.CallIAM(t, "CreateUser", "UserName", "ann")
	r.CallIAM(t, "AttachUserPolicy", "UserName", "ann", "PolicyArn", "arn:aws:iam::aws:policy/IAMFullAccess")
	key := r.CallIAM(t, "CreateAccessKey", "UserName", "ann")
	t.Setenv(secret.EnvUser, servertest.XMLElement(key, "AccessKeyId"))
	t.Setenv(secret.EnvPassword, servertest.XMLElement(key, "SecretAccessKey"))
	run(false, "--root requires", "list", "--root")
}
