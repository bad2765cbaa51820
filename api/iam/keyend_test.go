package iam

import (
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// A key can be created with an expiration, which ListAccessKeys reports.
func TestAccessKeysCanEnd(t *testing.T) {
	b := newBench(t)
	b.do(b.root, "CreateUser", "UserName", "ann")
	end := b.clock().Add(time.Hour).UTC().Format("2006-01-02T15:04:05Z")
	made := b.do(b.root, "CreateAccessKey", "UserName", "ann", "Expiration", end)
	if made.value("Expiration") != end {
		t.Errorf("Expiration = %q, want %s", made.value("Expiration"), end)
	}
	if listed := b.do(b.root, "ListAccessKeys", "UserName", "ann"); !strings.Contains(listed.text, "<Expiration>"+end+"<") {
		t.Errorf("listing lacks the expiration: %s", listed.text)
	}
	if forever := b.do(b.root, "CreateAccessKey", "UserName", "ann"); strings.Contains(forever.text, "Expiration") {
		t.Errorf("permanent key has an expiration: %s", forever.text)
	}
	b.refused(access.CodeValidation, b.ask(b.root, ServiceIAM, "CreateAccessKey", "UserName", "ann", "Expiration", "tomorrow"))
	// an unset shell variable must not create a permanent key
	for _, never := range []string{"", "0001-01-01T00:00:00Z"} {
		b.refused(access.CodeValidation, b.ask(b.root, ServiceIAM, "CreateAccessKey", "UserName", "ann", "Expiration", never))
	}
	b.refused(access.CodeInvalidInput, b.ask(b.root, ServiceIAM, "CreateAccessKey", "UserName", "ann", "Expiration", "2020-01-01T00:00:00Z"))
}

// Keys and role sessions created with an expiring key expire with it, including chained sessions.
func TestNothingOutlivesItsKey(t *testing.T) {
	b := newBench(t)
	b.do(b.root, "CreateUser", "UserName", "ann")
	b.do(b.root, "PutUserPolicy", "UserName", "ann", "PolicyName", "all", "PolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:*","sts:*"],"Resource":"*"}]}`)
	b.do(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}]}`)
	b.do(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "all", "PolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:*","sts:*"],"Resource":"*"}]}`)
	end := b.clock().Add(20 * time.Minute).UTC().Format("2006-01-02T15:04:05Z")
	as := func(a reply) sigv4.Credentials {
		return sigv4.Credentials{AccessKey: a.value("AccessKeyId"), SecretKey: a.value("SecretAccessKey"), SessionToken: a.value("SessionToken")}
	}
	key := as(b.do(b.root, "CreateAccessKey", "UserName", "ann", "Expiration", end))
	if more := b.do(key, "CreateAccessKey"); more.value("Expiration") != end {
		t.Errorf("derived key expires at %q, want %s", more.value("Expiration"), end)
	}
	role := b.do(b.root, "GetRole", "RoleName", "r").value("Arn")
	for range 3 {
		a := b.ask(key, ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "s1", "DurationSeconds", "3600")
		if got := a.value("Expiration"); got != end {
			t.Fatalf("session expires at %q, want %s: %s", got, end, a.text)
		}
		key = as(a)
	}
}

func TestListAccessKeysReportsOwnPolicy(t *testing.T) {
	b := newBench(t)
	b.user("ann", "")
	if got := b.do(b.root, "ListAccessKeys", "UserName", "ann").value("HasPolicy"); got != "false" {
		t.Errorf("HasPolicy of an ordinary key is %q", got)
	}
	given := access.GivenKey{Policy: allowAll}
	given.AccessKey, given.SecretKey = "restricted-key", "restricted-secret"
	if _, _, err := b.store.CreateKey(t.Context(), b.account(), "ann", &given, time.Time{}); err != nil {
		t.Fatal(err)
	}
	if got := b.do(b.root, "ListAccessKeys", "UserName", "ann").text; !strings.Contains(got, "<HasPolicy>true<") {
		t.Errorf("no key has a policy: %s", got)
	}
}

func TestSessionDurationErrorNamesLimit(t *testing.T) {
	b := newBench(t)
	got := b.ask(b.root, ServiceSTS, "GetSessionToken", "DurationSeconds", "7200").value("Message")
	if !strings.Contains(got, "3600 seconds") || strings.Contains(got, "role") {
		t.Errorf("the message is %q", got)
	}
}
