package iam

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

func policyStatement(effect, action, resource, condition string) string {
	return `{"Effect":"` + effect + `","Action":"` + action + `","Resource":"` + resource + `","Condition":{` + condition + `}}`
}

func policyDocument(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// Policies refer to users by name, so permission to rename a user must not allow taking on an
// arbitrary name or path.
func TestAttack_A15_RenameRequiresPermissionOnNewARN(t *testing.T) {
	b := newFixture(t)
	for _, kind := range []string{"user", "group"} {
		name := strings.ToUpper(kind[:1]) + kind[1:]
		team := "arn:aws:iam::" + b.accountID() + ":" + kind + "/team/*"
		low := b.createUser("low-"+kind, policyDocument(policyStatement("Allow", "iam:*", team, "")))
		b.mustCall(b.root, "Create"+name, name+"Name", "in", "Path", "/team/")
		for _, p := range [][]string{{"NewPath", "/admins/"}, {"NewPath", "/"}, {"NewPath", "/admins/", "New" + name + "Name", "boss"}} {
			b.wantError(codeAccessDenied, b.call(low, ServiceIAM, "Update"+name, append([]string{name + "Name", "in"}, p...)...))
		}
		b.mustCall(low, "Update"+name, name+"Name", "in", "New"+name+"Name", "still-in", "NewPath", "/team/a/")
		if got := b.mustCall(b.root, "Get"+name, name+"Name", "still-in").value("Path"); got != "/team/a/" {
			t.Errorf("%s: the path is %q", kind, got)
		}
	}
}

// Unimplemented parameters that restrict permissions must be rejected. Ignoring them would grant
// more access than requested.
func TestAttack_A15_UnsupportedRestrictionsAreRejected(t *testing.T) {
	b := newFixture(t)
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.accountID() + `"},"Action":"sts:*"}]}`
	role := b.mustCall(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", all).value("Arn")
	for _, row := range [][]string{
		{ServiceIAM, "CreateUser", "UserName", "ann", "PermissionsBoundary", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"},
		{ServiceIAM, "CreateRole", "RoleName", "bounded", "AssumeRolePolicyDocument", all, "PermissionsBoundary", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "SourceIdentity", "ann"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "SerialNumber", "x", "TokenCode", "123456"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "TransitiveTagKeys.member.1", "team"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "ProvidedContexts.member.1.ProviderArn", "x"},
		{ServiceSTS, "GetSessionToken", "TokenCode", "123456"},
	} {
		b.wantError(codeNotImplemented, b.call(b.root, row[0], row[1], row[2:]...))
	}
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetUser", "UserName", "ann"))
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetRole", "RoleName", "bounded"))
}

// Tags can grant permissions, so a Deny on request tags must apply to every operation that sets
// them.
func TestAttack_A15_DeniedTagsCannotBeSet(t *testing.T) {
	b := newFixture(t)
	low := b.createUser("low", policyDocument(policyStatement("Allow", "*", "*", ""),
		policyStatement("Deny", "*", "*", `"StringEquals":{"aws:RequestTag/Team":"admins"}`),
		policyStatement("Deny", "*", "*", `"ForAnyValue:StringEquals":{"aws:TagKeys":"clearance"}`)))
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.accountID() + `"},"Action":"sts:*"}]}`
	role := b.mustCall(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", all).value("Arn")
	for _, row := range [][]string{
		{ServiceIAM, "TagUser", "UserName", "low"}, {ServiceIAM, "TagRole", "RoleName", "r"}, {ServiceIAM, "CreateUser", "UserName", "new"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me"},
	} {
		for tag, refused := range map[string]bool{"team=admins": true, "Team=admins": true, "clearance=1": true, "team=others": false} {
			k, v, _ := strings.Cut(tag, "=")
			got := b.call(low, row[0], row[1], append(row[2:len(row):len(row)], "Tags.member.1.Key", k, "Tags.member.1.Value", v)...)
			if (got.code == codeAccessDenied) != refused || !refused && got.status != http.StatusOK {
				t.Errorf("%s with %s: %d %s", row[1], tag, got.status, got.code)
			}
		}
	}
	b.wantError(codeAccessDenied, b.call(low, ServiceIAM, "UntagUser", "UserName", "low", "TagKeys.member.1", "clearance"))
}

// A Deny based on the tags of a user, role or policy must apply to every operation on that
// resource.
func TestAttack_A15_ResourceTagDenyAppliesToAllOperations(t *testing.T) {
	b := newFixture(t)
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.accountID() + `"},"Action":"sts:*"}]}`
	for n, key := range []string{"aws:ResourceTag/Protected", "iam:ResourceTag/protected", "aws:ResourceTag/other"} {
		name, protected := fmt.Sprint("n", n), !strings.HasSuffix(key, "other")
		low := b.createUser("low-"+name, policyDocument(policyStatement("Allow", "*", "*", ""), policyStatement("Deny", "*", "*", `"StringEquals":{"`+key+`":"true"}`)))
		tag := []string{"Tags.member.1.Key", "protected", "Tags.member.1.Value", "true"}
		b.mustCall(b.root, "CreateUser", append([]string{"UserName", name}, tag...)...)
		role := b.mustCall(b.root, "CreateRole", append([]string{"RoleName", name, "AssumeRolePolicyDocument", all}, tag...)...).value("Arn")
		arn := b.mustCall(b.root, "CreatePolicy", append([]string{"PolicyName", name, "PolicyDocument", allowAll}, tag...)...).value("Arn")
		for _, row := range [][]string{
			{ServiceIAM, "CreateAccessKey", "UserName", name}, {ServiceIAM, "UpdateUser", "UserName", name, "NewPath", "/x/"},
			{ServiceIAM, "PutRolePolicy", "RoleName", name, "PolicyName", "p", "PolicyDocument", allowAll}, {ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me"},
			{ServiceIAM, "CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", allowAll}, {ServiceIAM, "UntagUser", "UserName", name, "TagKeys.member.1", "protected"},
		} {
			if got := b.call(low, row[0], row[1], row[2:]...); (got.code == codeAccessDenied) != protected || !protected && got.status != http.StatusOK {
				t.Errorf("%s, denied by %s: %d %s", row[1], key, got.status, got.text)
			}
		}
	}
	self := b.createUser("self", policyDocument(policyStatement("Allow", "*", "*", ""), policyStatement("Deny", "*", "*", `"StringEquals":{"aws:ResourceTag/protected":"true"}`)))
	b.mustCall(b.root, "TagUser", "UserName", "self", "Tags.member.1.Key", "protected", "Tags.member.1.Value", "true")
	b.wantError(codeAccessDenied, b.call(self, ServiceIAM, "CreateAccessKey"))
}

// The policy that AWS documents for managing one's own keys is sufficient for GetAccessKeyLastUsed,
// and reveals nothing about other users' keys.
func TestKeyLastUsedRequiresPermissionOnOwner(t *testing.T) {
	b := newFixture(t)
	low := b.createUser("low", policyDocument(policyStatement("Allow", "iam:*AccessKey*", "arn:aws:iam::*:user/${aws:username}", "")))
	other := b.createUser("other", "")
	if got := b.mustCall(low, "GetAccessKeyLastUsed", "AccessKeyId", low.AccessKey); got.value("UserName") != "low" || got.value("ServiceName") != ServiceIAM {
		t.Errorf("%s", got.text)
	}
	theirs, nobodys := b.call(low, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", other.AccessKey), b.call(low, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", "AKIANOTHING")
	b.wantError(codeAccessDenied, theirs)
	if theirs.value("Message") != nobodys.value("Message") {
		t.Errorf("another user's key is distinguishable from a nonexistent key: %q, %q", theirs.value("Message"), nobodys.value("Message"))
	}
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", "AKIANOTHING"))
}

// A session becomes invalid when the key that created it is deleted, is disabled or expires.
func TestAttack_A15_RevokingKeyRevokesSessions(t *testing.T) {
	b := newFixture(t)
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	b.mustCall(b.root, "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", allowAll)
	_, other, err := b.store.CreateAccount(t.Context(), access.AccountSpec{Name: "other"})
	if err != nil {
		t.Fatal(err)
	}
	stolen := b.mustCall(other, "CreateAccessKey")
	for name, row := range map[string]struct {
		key func() sigv4.Credentials
		end func(key string)
	}{
		"deleted": {func() sigv4.Credentials { return b.createKey("ann", time.Time{}) }, func(key string) {
			b.mustCall(b.root, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", key)
		}},
		"off": {func() sigv4.Credentials { return b.createKey("ann", time.Time{}) }, func(key string) {
			b.mustCall(b.root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", key, "Status", "Inactive")
		}},
		"expired": {func() sigv4.Credentials { return b.createKey("ann", b.clock().Add(time.Minute)) }, func(string) {
			b.now.Add(int64(time.Minute))
		}},
		"of a root": {func() sigv4.Credentials {
			return sigv4.Credentials{AccessKey: stolen.value("AccessKeyId"), SecretKey: stolen.value("SecretAccessKey")}
		}, func(key string) { b.mustCall(other, "DeleteAccessKey", "AccessKeyId", key) }},
	} {
		key := row.key()
		r := b.call(key, ServiceSTS, "GetSessionToken")
		session := sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
		if got := b.call(session, ServiceSTS, "GetCallerIdentity"); got.status != http.StatusOK {
			t.Fatalf("%s: the session does not work: %s", name, got.code)
		}
		row.end(key.AccessKey)
		if got := b.call(session, ServiceSTS, "GetCallerIdentity"); got.code != "InvalidToken" {
			t.Errorf("%s: session is still valid: %d %s", name, got.status, got.text)
		}
	}
}

// This test revokes a role's sessions as the AWS console does, by denying tokens issued before the
// current time.
func TestAttack_A15_RoleSessionsCanBeRevoked(t *testing.T) {
	b := newFixture(t)
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.accountID() + `"},"Action":"sts:*"}]}`
	role := b.mustCall(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", all).value("Arn")
	b.mustCall(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "all", "PolicyDocument", allowAll)
	assume := func() sigv4.Credentials {
		r := b.call(b.root, ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me")
		return sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
	}
	old := assume()
	b.mustCall(old, "ListUsers")
	b.now.Add(int64(time.Minute))
	b.mustCall(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "AWSRevokeOlderSessions", "PolicyDocument",
		policyDocument(policyStatement("Deny", "*", "*", `"DateLessThan":{"aws:TokenIssueTime":"`+b.clock().Format("2006-01-02T15:04:05.000Z")+`"}`)))
	b.wantError(codeAccessDenied, b.call(old, ServiceIAM, "ListUsers"))
	b.now.Add(int64(time.Minute))
	b.mustCall(assume(), "ListUsers")
}

// createKey creates an access key for a user. A zero expires means that the key never expires.
func (f *fixture) createKey(user string, expires time.Time) sigv4.Credentials {
	f.Helper()
	_, c, err := f.store.CreateKey(f.Context(), f.accountID(), user, nil, expires)
	if err != nil {
		f.Fatal(err)
	}
	return c
}

func TestListPoliciesReportsAttachmentCount(t *testing.T) {
	b := newFixture(t)
	for n := range 4 {
		name := fmt.Sprintf("n%d", n)
		arn := b.mustCall(b.root, "CreatePolicy", "PolicyName", name, "PolicyDocument", allowAll).value("Arn")
		b.mustCall(b.root, "CreateUser", "UserName", name)
		b.mustCall(b.root, "CreateGroup", "GroupName", name)
		if n%2 == 0 {
			b.mustCall(b.root, "AttachUserPolicy", "UserName", name, "PolicyArn", arn)
			b.mustCall(b.root, "AttachGroupPolicy", "GroupName", "n0", "PolicyArn", arn)
		}
	}
	if got := b.mustCall(b.root, "ListPolicies", "Scope", "Local").values("AttachmentCount"); !slices.Equal(got, []string{"2", "0", "2", "0"}) {
		t.Errorf("attachment counts = %q", got)
	}
	if got := b.mustCall(b.root, "ListPolicies", "OnlyAttached", "true").values("PolicyName"); !slices.Equal(got, []string{"n0", "n2"}) {
		t.Errorf("attached policies = %q", got)
	}
}
