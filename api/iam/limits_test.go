package iam

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// createAdminRole creates a role that allows everything and trusts everyone, and returns its ARN.
func (b *bench) adminRole() string {
	b.Helper()
	arn := b.do(b.root, "CreateRole", "RoleName", "admin", "AssumeRolePolicyDocument", trustEverybody).value("Arn")
	b.do(b.root, "PutRolePolicy", "RoleName", "admin", "PolicyName", "all", "PolicyDocument", allowAll)
	return arn
}

func (b *bench) assume(c sigv4.Credentials, role string, pairs ...string) reply {
	b.Helper()
	return b.ask(c, ServiceSTS, "AssumeRole", append([]string{"RoleArn", role, "RoleSessionName", "job"}, pairs...)...)
}

func TestRootSessionCannotCallIAM(t *testing.T) {
	b := newBench(t)
	for _, issuer := range []string{"GetSessionToken", "AssumeRole"} {
		session := credentialsIn(t, b.ask(b.root, ServiceSTS, issuer))
		for name := range operations() {
			if action, ok := strings.CutPrefix(name, "iam "); ok {
				if r := b.ask(session, ServiceIAM, action, parameters...); r.code != codeAccessDenied {
					t.Fatalf("%s with a session from %s: got %d %q, want AccessDenied", action, issuer, r.status, r.code)
				}
			}
		}
	}
}

func TestCredentialsWithPolicyCannotShedIt(t *testing.T) {
	b := newBench(t)
	role := b.adminRole()
	b.user("ann", allowAll)
	limit := document(statement("Allow", "*", "*", ""), statement("Deny", "s3:*", "arn:aws:s3:::vault*", ""))
	limited := map[string]sigv4.Credentials{
		"role session":                 credentialsIn(t, b.assume(b.root, role, "Policy", limit)),
		"role session, managed policy": credentialsIn(t, b.assume(b.root, role, "PolicyArns.member.1.arn", b.do(b.root, "CreatePolicy", "PolicyName", "limit", "PolicyDocument", limit).value("Arn"))),
	}
	for _, user := range []string{"", "ann"} {
		_, key, err := b.store.CreateKey(t.Context(), b.account(), user, &access.GivenKey{Policy: limit}, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		limited["key of /"+user] = key
	}
	for who, c := range limited {
		b.do(c, "ListUsers")
		if r := b.assume(c, role); r.code != codeAccessDenied {
			t.Errorf("AssumeRole by %s: got %d %q, want AccessDenied", who, r.status, r.code)
		}
		for name, op := range operations() {
			if action, ok := strings.CutPrefix(name, "iam "); ok && op.changes && action != "DeleteAccessKey" {
				if r := b.ask(c, ServiceIAM, action, parameters...); r.code != codeAccessDenied {
					t.Errorf("%s by %s: got %d %q, want AccessDenied", action, who, r.status, r.code)
					break
				}
			}
		}
		leaked := b.key("ann", time.Time{}).AccessKey
		b.do(c, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", leaked, "Status", "Inactive")
		b.do(c, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", leaked)
	}
}

func TestRoleSessionExpiresWithCallingSession(t *testing.T) {
	b := newBench(t)
	role := b.adminRole()
	b.user("ann", "")
	first := b.ask(b.root, ServiceSTS, "GetSessionToken", "DurationSeconds", "900")
	second := b.assume(credentialsIn(t, first), role)
	key := b.do(credentialsIn(t, second), "CreateAccessKey", "UserName", "ann")
	for name, r := range map[string]reply{"role session": second, "access key": key} {
		if got, want := r.value("Expiration"), first.value("Expiration"); got != want {
			t.Errorf("%s expires at %q, want %s", name, got, want)
		}
	}

	first = b.assume(b.root, role, "DurationSeconds", "900")
	second = b.assume(credentialsIn(t, first), role)
	if got, want := second.value("Expiration"), first.value("Expiration"); got != want {
		t.Errorf("chained role session expires at %q, want %s", got, want)
	}
}

// Administrators who sign in to the console with OpenID Connect have only a role session.
func TestAdministratorRoleCreatesPermanentKeys(t *testing.T) {
	b := newBench(t)
	session := credentialsIn(t, b.assume(b.root, b.adminRole()))
	b.do(session, "CreateUser", "UserName", "ann")
	if got := b.do(session, "CreateAccessKey", "UserName", "ann").value("Expiration"); got != "" {
		t.Errorf("key expires at %s, want no expiry", got)
	}
}

func TestExpiringKeyCannotExtendItsAccess(t *testing.T) {
	b := newBench(t)
	permanent := b.user("ann", allowAll)
	expiring, shorter := b.key("ann", b.clock().Add(time.Hour)), b.key("ann", b.clock().Add(time.Minute))
	longer := b.key("ann", b.clock().Add(2*time.Hour))
	for _, row := range []struct{ key, want string }{
		{permanent.AccessKey, codeAccessDenied}, {longer.AccessKey, codeAccessDenied}, {shorter.AccessKey, ""},
	} {
		b.do(expiring, "UpdateAccessKey", "AccessKeyId", row.key, "Status", "Inactive")
		b.refused(row.want, b.ask(expiring, ServiceIAM, "UpdateAccessKey", "AccessKeyId", row.key, "Status", "Active"))
	}
	for _, action := range []string{"CreateOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider", "UpdateOpenIDConnectProviderThumbprint"} {
		b.refused(codeAccessDenied, b.ask(expiring, ServiceIAM, action, parameters...))
	}
	b.do(expiring, "CreateUser", "UserName", "ben")
}

func TestRootSessionLastsAtMost36Hours(t *testing.T) {
	b := newBench(t)
	const week = "604800"
	want := b.clock().Add(36 * time.Hour).Format(time.RFC3339)
	r := b.ask(b.root, ServiceSTS, "AssumeRole", "DurationSeconds", week)
	if got := r.value("Expiration"); got != want {
		t.Errorf("root session expires at %s, want %s", got, want)
	}
	user := credentialsIn(t, b.ask(b.user("ann", ""), ServiceSTS, "AssumeRole", "DurationSeconds", week))
	b.now.Add(int64(36*time.Hour + time.Second))
	b.refused("ExpiredToken", b.ask(credentialsIn(t, r), ServiceSTS, "GetCallerIdentity"))
	if got := b.ask(user, ServiceSTS, "GetCallerIdentity"); got.status != http.StatusOK {
		t.Errorf("user session after 36 hours: got %d %s, want 200", got.status, got.code)
	}
}
