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
func (f *fixture) createAdminRole() string {
	f.Helper()
	arn := f.mustCall(f.root, "CreateRole", "RoleName", "admin", "AssumeRolePolicyDocument", trustEverybody).value("Arn")
	f.mustCall(f.root, "PutRolePolicy", "RoleName", "admin", "PolicyName", "all", "PolicyDocument", allowAll)
	return arn
}

func (f *fixture) assumeRole(c sigv4.Credentials, role string, pairs ...string) reply {
	f.Helper()
	return f.call(c, ServiceSTS, "AssumeRole", append([]string{"RoleArn", role, "RoleSessionName", "job"}, pairs...)...)
}

func TestRootSessionCannotCallIAM(t *testing.T) {
	b := newFixture(t)
	for _, issuer := range []string{"GetSessionToken", "AssumeRole"} {
		session := mustParseCredentials(t, b.call(b.root, ServiceSTS, issuer))
		for name := range operationTable() {
			if action, ok := strings.CutPrefix(name, "iam "); ok {
				if r := b.call(session, ServiceIAM, action, commonParams...); r.code != codeAccessDenied {
					t.Fatalf("%s with a session from %s: got %d %q, want AccessDenied", action, issuer, r.status, r.code)
				}
			}
		}
	}
}

func TestCredentialsCannotEscapeTheirPolicy(t *testing.T) {
	b := newFixture(t)
	role := b.createAdminRole()
	b.createUser("ann", allowAll)
	limit := policyDocument(policyStatement("Allow", "*", "*", ""), policyStatement("Deny", "s3:*", "arn:aws:s3:::vault*", ""))
	limited := map[string]sigv4.Credentials{
		"role session":                 mustParseCredentials(t, b.assumeRole(b.root, role, "Policy", limit)),
		"role session, managed policy": mustParseCredentials(t, b.assumeRole(b.root, role, "PolicyArns.member.1.arn", b.mustCall(b.root, "CreatePolicy", "PolicyName", "limit", "PolicyDocument", limit).value("Arn"))),
	}
	for _, user := range []string{"", "ann"} {
		_, key, err := b.store.CreateKey(t.Context(), b.accountID(), user, &access.KeySpec{Policy: limit}, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		limited["key of /"+user] = key
	}
	for who, c := range limited {
		b.mustCall(c, "ListUsers")
		if r := b.assumeRole(c, role); r.code != codeAccessDenied {
			t.Errorf("AssumeRole by %s: got %d %q, want AccessDenied", who, r.status, r.code)
		}
		for name, op := range operationTable() {
			if action, ok := strings.CutPrefix(name, "iam "); ok && op.mutates && action != "DeleteAccessKey" {
				if r := b.call(c, ServiceIAM, action, commonParams...); r.code != codeAccessDenied {
					t.Errorf("%s by %s: got %d %q, want AccessDenied", action, who, r.status, r.code)
					break
				}
			}
		}
		leaked := b.createKey("ann", time.Time{}).AccessKey
		b.mustCall(c, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", leaked, "Status", "Inactive")
		b.mustCall(c, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", leaked)
	}
}

func TestRoleSessionExpiresWithCallingSession(t *testing.T) {
	b := newFixture(t)
	role := b.createAdminRole()
	b.createUser("ann", "")
	first := b.call(b.root, ServiceSTS, "GetSessionToken", "DurationSeconds", "900")
	second := b.assumeRole(mustParseCredentials(t, first), role)
	key := b.mustCall(mustParseCredentials(t, second), "CreateAccessKey", "UserName", "ann")
	for name, r := range map[string]reply{"role session": second, "access key": key} {
		if got, want := r.value("Expiration"), first.value("Expiration"); got != want {
			t.Errorf("%s expires at %q, want %s", name, got, want)
		}
	}

	first = b.assumeRole(b.root, role, "DurationSeconds", "900")
	second = b.assumeRole(mustParseCredentials(t, first), role)
	if got, want := second.value("Expiration"), first.value("Expiration"); got != want {
		t.Errorf("chained role session expires at %q, want %s", got, want)
	}
}

// Administrators who sign in to the console with OpenID Connect have only a role session.
func TestAdministratorRoleCreatesPermanentKeys(t *testing.T) {
	b := newFixture(t)
	session := mustParseCredentials(t, b.assumeRole(b.root, b.createAdminRole()))
	b.mustCall(session, "CreateUser", "UserName", "ann")
	if got := b.mustCall(session, "CreateAccessKey", "UserName", "ann").value("Expiration"); got != "" {
		t.Errorf("key expires at %s, want no expiry", got)
	}
}

func TestExpiringKeyCannotExtendItsAccess(t *testing.T) {
	b := newFixture(t)
	permanent := b.createUser("ann", allowAll)
	expiring, shorter := b.createKey("ann", b.clock().Add(time.Hour)), b.createKey("ann", b.clock().Add(time.Minute))
	longer := b.createKey("ann", b.clock().Add(2*time.Hour))
	for _, row := range []struct{ key, want string }{
		{permanent.AccessKey, codeAccessDenied}, {longer.AccessKey, codeAccessDenied}, {shorter.AccessKey, ""},
	} {
		b.mustCall(expiring, "UpdateAccessKey", "AccessKeyId", row.key, "Status", "Inactive")
		b.wantError(row.want, b.call(expiring, ServiceIAM, "UpdateAccessKey", "AccessKeyId", row.key, "Status", "Active"))
	}
	for _, action := range []string{"CreateOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider", "UpdateOpenIDConnectProviderThumbprint"} {
		b.wantError(codeAccessDenied, b.call(expiring, ServiceIAM, action, commonParams...))
	}
	b.mustCall(expiring, "CreateUser", "UserName", "ben")
}

func TestRootSessionLastsAtMost36Hours(t *testing.T) {
	b := newFixture(t)
	const week = "604800"
	want := b.clock().Add(36 * time.Hour).Format(time.RFC3339)
	r := b.call(b.root, ServiceSTS, "AssumeRole", "DurationSeconds", week)
	if got := r.value("Expiration"); got != want {
		t.Errorf("root session expires at %s, want %s", got, want)
	}
	user := mustParseCredentials(t, b.call(b.createUser("ann", ""), ServiceSTS, "AssumeRole", "DurationSeconds", week))
	b.now.Add(int64(36*time.Hour + time.Second))
	b.wantError("ExpiredToken", b.call(mustParseCredentials(t, r), ServiceSTS, "GetCallerIdentity"))
	if got := b.call(user, ServiceSTS, "GetCallerIdentity"); got.status != http.StatusOK {
		t.Errorf("user session after 36 hours: got %d %s, want 200", got.status, got.code)
	}
}

func TestTagLengthsCountCharacters(t *testing.T) {
	b := newFixture(t)
	b.createUser("ann", "")
	tag := func(keyLen, valueLen int) reply {
		return b.call(b.root, ServiceIAM, "TagUser", "UserName", "ann",
			"Tags.member.1.Key", strings.Repeat("é", keyLen), "Tags.member.1.Value", strings.Repeat("語", valueLen))
	}
	if r := tag(128, 256); r.status != 200 {
		t.Errorf("a tag of the maximum length: %s", r.text)
	}
	b.wantError(access.CodeInvalidInput, tag(129, 1))
	b.wantError(access.CodeInvalidInput, tag(1, 257))
}
