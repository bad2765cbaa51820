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

func statement(effect, action, resource, condition string) string {
	return `{"Effect":"` + effect + `","Action":"` + action + `","Resource":"` + resource + `","Condition":{` + condition + `}}`
}

func document(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// Policies refer to users by name, so permission to rename a user must not allow taking on an
// arbitrary name or path.
func TestAttack_A15_ARenameNeedsTheNewNameToo(t *testing.T) {
	b := newBench(t)
	for _, kind := range []string{"user", "group"} {
		name := strings.ToUpper(kind[:1]) + kind[1:]
		team := "arn:aws:iam::" + b.account() + ":" + kind + "/team/*"
		low := b.user("low-"+kind, document(statement("Allow", "iam:*", team, "")))
		b.do(b.root, "Create"+name, name+"Name", "in", "Path", "/team/")
		for _, p := range [][]string{{"NewPath", "/admins/"}, {"NewPath", "/"}, {"NewPath", "/admins/", "New" + name + "Name", "boss"}} {
			b.refused(codeAccessDenied, b.ask(low, ServiceIAM, "Update"+name, append([]string{name + "Name", "in"}, p...)...))
		}
		b.do(low, "Update"+name, name+"Name", "in", "New"+name+"Name", "still-in", "NewPath", "/team/a/")
		if got := b.do(b.root, "Get"+name, name+"Name", "still-in").value("Path"); got != "/team/a/" {
			t.Errorf("%s: the path is %q", kind, got)
		}
	}
}

// Unimplemented parameters that restrict permissions must be rejected. Ignoring them would grant
// more access than requested.
func TestAttack_A15_WhatBoundsIsNeverDropped(t *testing.T) {
	b := newBench(t)
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.account() + `"},"Action":"sts:*"}]}`
	role := b.do(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", all).value("Arn")
	for _, row := range [][]string{
		{ServiceIAM, "CreateUser", "UserName", "ann", "PermissionsBoundary", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"},
		{ServiceIAM, "CreateRole", "RoleName", "bounded", "AssumeRolePolicyDocument", all, "PermissionsBoundary", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "SourceIdentity", "ann"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "SerialNumber", "x", "TokenCode", "123456"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "TransitiveTagKeys.member.1", "team"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me", "ProvidedContexts.member.1.ProviderArn", "x"},
		{ServiceSTS, "GetSessionToken", "TokenCode", "123456"},
	} {
		b.refused(codeNotImplemented, b.ask(b.root, row[0], row[1], row[2:]...))
	}
	b.refused(access.CodeNoSuchEntity, b.ask(b.root, ServiceIAM, "GetUser", "UserName", "ann"))
	b.refused(access.CodeNoSuchEntity, b.ask(b.root, ServiceIAM, "GetRole", "RoleName", "bounded"))
}

// Tags can grant permissions, so a Deny on request tags must apply to every operation that sets
// them.
func TestAttack_A15_DeniedTagsCannotBeGiven(t *testing.T) {
	b := newBench(t)
	low := b.user("low", document(statement("Allow", "*", "*", ""),
		statement("Deny", "*", "*", `"StringEquals":{"aws:RequestTag/Team":"admins"}`),
		statement("Deny", "*", "*", `"ForAnyValue:StringEquals":{"aws:TagKeys":"clearance"}`)))
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.account() + `"},"Action":"sts:*"}]}`
	role := b.do(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", all).value("Arn")
	for _, row := range [][]string{
		{ServiceIAM, "TagUser", "UserName", "low"}, {ServiceIAM, "TagRole", "RoleName", "r"}, {ServiceIAM, "CreateUser", "UserName", "new"},
		{ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me"},
	} {
		for tag, refused := range map[string]bool{"team=admins": true, "Team=admins": true, "clearance=1": true, "team=others": false} {
			k, v, _ := strings.Cut(tag, "=")
			got := b.ask(low, row[0], row[1], append(row[2:len(row):len(row)], "Tags.member.1.Key", k, "Tags.member.1.Value", v)...)
			if (got.code == codeAccessDenied) != refused || !refused && got.status != http.StatusOK {
				t.Errorf("%s with %s: %d %s", row[1], tag, got.status, got.code)
			}
		}
	}
	b.refused(codeAccessDenied, b.ask(low, ServiceIAM, "UntagUser", "UserName", "low", "TagKeys.member.1", "clearance"))
}

// A Deny based on the tags of a user, role or policy must apply to every operation on that
// resource.
func TestAttack_A15_ATagProtectsWhatBearsIt(t *testing.T) {
	b := newBench(t)
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.account() + `"},"Action":"sts:*"}]}`
	for n, key := range []string{"aws:ResourceTag/Protected", "iam:ResourceTag/protected", "aws:ResourceTag/other"} {
		name, protected := fmt.Sprint("n", n), !strings.HasSuffix(key, "other")
		low := b.user("low-"+name, document(statement("Allow", "*", "*", ""), statement("Deny", "*", "*", `"StringEquals":{"`+key+`":"true"}`)))
		tag := []string{"Tags.member.1.Key", "protected", "Tags.member.1.Value", "true"}
		b.do(b.root, "CreateUser", append([]string{"UserName", name}, tag...)...)
		role := b.do(b.root, "CreateRole", append([]string{"RoleName", name, "AssumeRolePolicyDocument", all}, tag...)...).value("Arn")
		arn := b.do(b.root, "CreatePolicy", append([]string{"PolicyName", name, "PolicyDocument", allowAll}, tag...)...).value("Arn")
		for _, row := range [][]string{
			{ServiceIAM, "CreateAccessKey", "UserName", name}, {ServiceIAM, "UpdateUser", "UserName", name, "NewPath", "/x/"},
			{ServiceIAM, "PutRolePolicy", "RoleName", name, "PolicyName", "p", "PolicyDocument", allowAll}, {ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me"},
			{ServiceIAM, "CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", allowAll}, {ServiceIAM, "UntagUser", "UserName", name, "TagKeys.member.1", "protected"},
		} {
			if got := b.ask(low, row[0], row[1], row[2:]...); (got.code == codeAccessDenied) != protected || !protected && got.status != http.StatusOK {
				t.Errorf("%s, denied by %s: %d %s", row[1], key, got.status, got.text)
			}
		}
	}
	self := b.user("self", document(statement("Allow", "*", "*", ""), statement("Deny", "*", "*", `"StringEquals":{"aws:ResourceTag/protected":"true"}`)))
	b.do(b.root, "TagUser", "UserName", "self", "Tags.member.1.Key", "protected", "Tags.member.1.Value", "true")
	b.refused(codeAccessDenied, b.ask(self, ServiceIAM, "CreateAccessKey"))
}

// The policy that AWS documents for managing one's own keys is sufficient for GetAccessKeyLastUsed,
// and reveals nothing about other users' keys.
func TestTheLastUseOfAKeyIsForWhoMayManageIt(t *testing.T) {
	b := newBench(t)
	low := b.user("low", document(statement("Allow", "iam:*AccessKey*", "arn:aws:iam::*:user/${aws:username}", "")))
	other := b.user("other", "")
	if got := b.do(low, "GetAccessKeyLastUsed", "AccessKeyId", low.AccessKey); got.value("UserName") != "low" || got.value("ServiceName") != ServiceIAM {
		t.Errorf("%s", got.text)
	}
	theirs, nobodys := b.ask(low, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", other.AccessKey), b.ask(low, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", "AKIANOTHING")
	b.refused(codeAccessDenied, theirs)
	if theirs.value("Message") != nobodys.value("Message") {
		t.Errorf("another user's key is distinguishable from a nonexistent key: %q, %q", theirs.value("Message"), nobodys.value("Message"))
	}
	b.refused(access.CodeNoSuchEntity, b.ask(b.root, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", "AKIANOTHING"))
}

// A session becomes invalid when the key that created it is deleted, is disabled or expires.
func TestAttack_A15_ASessionEndsWithItsKey(t *testing.T) {
	b := newBench(t)
	b.do(b.root, "CreateUser", "UserName", "ann")
	b.do(b.root, "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", allowAll)
	_, other, err := b.store.CreateAccount(t.Context(), access.NewAccount{Name: "other"})
	if err != nil {
		t.Fatal(err)
	}
	stolen := b.do(other, "CreateAccessKey")
	for name, row := range map[string]struct {
		key func() sigv4.Credentials
		end func(key string)
	}{
		"deleted": {func() sigv4.Credentials { return b.key("ann", time.Time{}) }, func(key string) {
			b.do(b.root, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", key)
		}},
		"off": {func() sigv4.Credentials { return b.key("ann", time.Time{}) }, func(key string) {
			b.do(b.root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", key, "Status", "Inactive")
		}},
		"expired": {func() sigv4.Credentials { return b.key("ann", b.clock().Add(time.Minute)) }, func(string) {
			b.now.Add(int64(time.Minute))
		}},
		"of a root": {func() sigv4.Credentials {
			return sigv4.Credentials{AccessKey: stolen.value("AccessKeyId"), SecretKey: stolen.value("SecretAccessKey")}
		}, func(key string) { b.do(other, "DeleteAccessKey", "AccessKeyId", key) }},
	} {
		key := row.key()
		r := b.ask(key, ServiceSTS, "GetSessionToken")
		session := sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
		if got := b.ask(session, ServiceSTS, "GetCallerIdentity"); got.status != http.StatusOK {
			t.Fatalf("%s: the session does not work: %s", name, got.code)
		}
		row.end(key.AccessKey)
		if got := b.ask(session, ServiceSTS, "GetCallerIdentity"); got.code != "InvalidToken" {
			t.Errorf("%s: session is still valid: %d %s", name, got.status, got.text)
		}
	}
}

// This test revokes a role's sessions as the AWS console does, by denying tokens issued before the
// current time.
func TestAttack_A15_SessionsOfARoleCanBeRevoked(t *testing.T) {
	b := newBench(t)
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + b.account() + `"},"Action":"sts:*"}]}`
	role := b.do(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", all).value("Arn")
	b.do(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "all", "PolicyDocument", allowAll)
	assume := func() sigv4.Credentials {
		r := b.ask(b.root, ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "me")
		return sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
	}
	old := assume()
	b.do(old, "ListUsers")
	b.now.Add(int64(time.Minute))
	b.do(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "AWSRevokeOlderSessions", "PolicyDocument",
		document(statement("Deny", "*", "*", `"DateLessThan":{"aws:TokenIssueTime":"`+b.clock().Format("2006-01-02T15:04:05.000Z")+`"}`)))
	b.refused(codeAccessDenied, b.ask(old, ServiceIAM, "ListUsers"))
	b.now.Add(int64(time.Minute))
	b.do(assume(), "ListUsers")
}

// createKey creates an access key for a user. A zero expires means that the key never expires.
func (b *bench) key(user string, expires time.Time) sigv4.Credentials {
	b.Helper()
	_, c, err := b.store.CreateKey(b.Context(), b.account(), user, nil, expires)
	if err != nil {
		b.Fatal(err)
	}
	return c
}

func TestPoliciesAreListedWithHowManyHaveThem(t *testing.T) {
	b := newBench(t)
	for n := range 4 {
		name := fmt.Sprintf("n%d", n)
		arn := b.do(b.root, "CreatePolicy", "PolicyName", name, "PolicyDocument", allowAll).value("Arn")
		b.do(b.root, "CreateUser", "UserName", name)
		b.do(b.root, "CreateGroup", "GroupName", name)
		if n%2 == 0 {
			b.do(b.root, "AttachUserPolicy", "UserName", name, "PolicyArn", arn)
			b.do(b.root, "AttachGroupPolicy", "GroupName", "n0", "PolicyArn", arn)
		}
	}
	if got := b.do(b.root, "ListPolicies", "Scope", "Local").values("AttachmentCount"); !slices.Equal(got, []string{"2", "0", "2", "0"}) {
		t.Errorf("attachment counts = %q", got)
	}
	if got := b.do(b.root, "ListPolicies", "OnlyAttached", "true").values("PolicyName"); !slices.Equal(got, []string{"n0", "n2"}) {
		t.Errorf("attached policies = %q", got)
	}
}
