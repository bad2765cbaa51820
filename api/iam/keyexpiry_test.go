package iam

import (
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// A key can be created with an expiration, which ListAccessKeys reports.
func TestAccessKeyExpiration(t *testing.T) {
	b := newFixture(t)
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	end := b.clock().Add(time.Hour).UTC().Format("2006-01-02T15:04:05Z")
	made := b.mustCall(b.root, "CreateAccessKey", "UserName", "ann", "Expiration", end)
	if made.value("Expiration") != end {
		t.Errorf("Expiration = %q, want %s", made.value("Expiration"), end)
	}
	if listed := b.mustCall(b.root, "ListAccessKeys", "UserName", "ann"); !strings.Contains(listed.text, "<Expiration>"+end+"<") {
		t.Errorf("listing lacks the expiration: %s", listed.text)
	}
	if forever := b.mustCall(b.root, "CreateAccessKey", "UserName", "ann"); strings.Contains(forever.text, "Expiration") {
		t.Errorf("permanent key has an expiration: %s", forever.text)
	}
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "CreateAccessKey", "UserName", "ann", "Expiration", "tomorrow"))
	// an unset shell variable must not create a permanent key
	for _, never := range []string{"", "0001-01-01T00:00:00Z"} {
		b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "CreateAccessKey", "UserName", "ann", "Expiration", never))
	}
	b.wantError(access.CodeInvalidInput, b.call(b.root, ServiceIAM, "CreateAccessKey", "UserName", "ann", "Expiration", "2020-01-01T00:00:00Z"))
}

// Keys and role sessions created with an expiring key expire with it, including chained sessions.
func TestDerivedCredentialsInheritExpiration(t *testing.T) {
	b := newFixture(t)
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	b.mustCall(b.root, "PutUserPolicy", "UserName", "ann", "PolicyName", "all", "PolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:*","sts:*"],"Resource":"*"}]}`)
	b.mustCall(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}]}`)
	b.mustCall(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "all", "PolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:*","sts:*"],"Resource":"*"}]}`)
	end := b.clock().Add(20 * time.Minute).UTC().Format("2006-01-02T15:04:05Z")
	as := func(a reply) sigv4.Credentials {
		return sigv4.Credentials{AccessKey: a.value("AccessKeyId"), SecretKey: a.value("SecretAccessKey"), SessionToken: a.value("SessionToken")}
	}
	key := as(b.mustCall(b.root, "CreateAccessKey", "UserName", "ann", "Expiration", end))
	if more := b.mustCall(key, "CreateAccessKey"); more.value("Expiration") != end {
		t.Errorf("derived key expires at %q, want %s", more.value("Expiration"), end)
	}
	role := b.mustCall(b.root, "GetRole", "RoleName", "r").value("Arn")
	for range 3 {
		a := b.call(key, ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "s1", "DurationSeconds", "3600")
		if got := a.value("Expiration"); got != end {
			t.Fatalf("session expires at %q, want %s: %s", got, end, a.text)
		}
		key = as(a)
	}
}

func TestListAccessKeysReportsOwnPolicy(t *testing.T) {
	b := newFixture(t)
	b.createUser("ann", "")
	if got := b.mustCall(b.root, "ListAccessKeys", "UserName", "ann").value("HasPolicy"); got != "false" {
		t.Errorf("HasPolicy of an ordinary key is %q", got)
	}
	given := access.KeySpec{Policy: allowAll}
	given.AccessKey, given.SecretKey = "restricted-key", "restricted-secret"
	if _, _, err := b.store.CreateKey(t.Context(), b.accountID(), "ann", &given, time.Time{}); err != nil {
		t.Fatal(err)
	}
	if got := b.mustCall(b.root, "ListAccessKeys", "UserName", "ann").text; !strings.Contains(got, "<HasPolicy>true<") {
		t.Errorf("no key has a policy: %s", got)
	}
}

func TestSessionDurationErrorNamesLimit(t *testing.T) {
	b := newFixture(t)
	got := b.call(b.root, ServiceSTS, "GetSessionToken", "DurationSeconds", "7200").value("Message")
	if !strings.Contains(got, "3600 seconds") || strings.Contains(got, "role") {
		t.Errorf("the message is %q", got)
	}
}
