package iam

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

const listRoles = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:ListRoles","Resource":"*"}]}`

func mustParseCredentials(t *testing.T, r reply) sigv4.Credentials {
	t.Helper()
	if r.status != http.StatusOK {
		t.Fatalf("%d %s", r.status, r.text)
	}
	return sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
}

// Without a role, AssumeRole creates a session for the caller. The session is limited by both its
// own policy and the caller's, and cannot create further sessions.
func TestAssumeRoleWithoutRoleRestrictsCaller(t *testing.T) {
	b := newFixture(t)
	bound := mustParseCredentials(t, b.call(b.root, ServiceSTS, "AssumeRole", "Policy", listRoles, "DurationSeconds", "604800"))
	found, _, err := b.store.Lookup(t.Context(), bound.AccessKey)
	if err == nil {
		found, err = found.Session(t.Context(), bound.SessionToken)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := found.Who.(*access.Identity).Session; len(got) != 1 || !strings.Contains(got[0].String(), "iam:ListRoles") {
		t.Errorf("session policies = %v, want the policy of the request", got)
	}
	for _, action := range []string{"AssumeRole", "GetSessionToken"} {
		b.wantError(codeAccessDenied, b.call(bound, ServiceSTS, action))
	}
	ann := b.createUser("ann", "")
	if got := b.call(mustParseCredentials(t, b.call(ann, ServiceSTS, "AssumeRole")), ServiceSTS, "GetCallerIdentity").value("Arn"); !strings.HasSuffix(got, ":user/ann") {
		t.Errorf("the session is %s", got)
	}
	// as from an unset shell variable
	if r := b.call(b.root, ServiceSTS, "AssumeRole", "Policy", ""); r.status != http.StatusBadRequest {
		t.Errorf("an empty policy: %d %s", r.status, r.text)
	}
	b.wantError(codeInvalidParameter, b.call(ann, ServiceSTS, "AssumeRole", "Tags.member.1.Key", "team", "Tags.member.1.Value", "admins"))
	b.wantError(access.CodeValidation, b.call(ann, ServiceSTS, "AssumeRole", "DurationSeconds", "604801"))
	// as from an unset shell variable
	b.wantError(access.CodeValidation, b.call(ann, ServiceSTS, "AssumeRole", "RoleArn", ""))
}

// A presigned STS form creates sessions until it expires or its access key is revoked. IAM does not
// accept presigned forms.
func TestPresignedForm(t *testing.T) {
	b := newFixture(t)
	ann := b.createUser("ann", allowAll)
	presign := func(service, body string) func(sent string) reply {
		r := httptest.NewRequest(http.MethodPost, "https://127.0.0.1:9000/", nil)
		sum := sha256.Sum256([]byte(body))
		r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
		link := sigv4.Presign(r, ann, "us-east-1", service, b.clock(), time.Hour)
		return func(sent string) reply {
			q := httptest.NewRequest(http.MethodPost, link.String(), strings.NewReader(sent))
			q.Header.Set("X-Amz-Content-Sha256", r.Header.Get("X-Amz-Content-Sha256"))
			q.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			w := httptest.NewRecorder()
			b.server.ServeHTTP(w, q)
			out := reply{status: w.Code, text: w.Body.String()}
			out.code = out.value("Code")
			return out
		}
	}
	form := url.Values{"Action": {"AssumeRole"}, "Policy": {listRoles}}.Encode()
	link := presign(ServiceSTS, form)
	session := mustParseCredentials(t, link(form))
	if r := link(url.Values{"Action": {"AssumeRole"}}.Encode()); r.status == http.StatusOK {
		t.Error("the link makes a session without its policy")
	}
	b.wantError(codeMissingToken, presign(ServiceIAM, "Action=ListUsers")("Action=ListUsers"))

	b.mustCall(b.root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKey, "Status", "Inactive")
	if r := link(form); r.status == http.StatusOK {
		t.Error("the link works without its access key")
	}
	if r := b.call(session, ServiceSTS, "GetCallerIdentity"); r.status == http.StatusOK {
		t.Error("a session of the link works without the access key")
	}
	b.mustCall(b.root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKey, "Status", "Active")
	mustParseCredentials(t, link(form))
	b.now.Add(int64(time.Hour + time.Second))
	b.wantError(codeAccessDenied, link(form))
}

func TestAssumeRoleIgnoresPlaceholders(t *testing.T) {
	b := newFixture(t)
	const trust = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}]}`
	role := b.mustCall(b.root, "CreateRole", "RoleName", "reader", "AssumeRolePolicyDocument", trust).value("Arn")
	ann := b.createUser("ann", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Resource":"*"}]}`)
	sessionARN := func(parameters ...string) string {
		session := mustParseCredentials(t, b.call(ann, ServiceSTS, "AssumeRole", parameters...))
		return b.call(session, ServiceSTS, "GetCallerIdentity").value("Arn")
	}
	b.wantError(access.CodeValidation, b.call(ann, ServiceSTS, "AssumeRole", "RoleArn", "arn:xxx:xxx:xxx:xxxx", "RoleSessionName", "job"))

	b.server.cfg.PlaceholderRoles = true
	for _, placeholder := range []string{
		"arn:xxx:xxx:xxx:xxxx", "dummy", "", "arn:minio:iam:::role/dummy-internal", "arn:aws:iam::123456789012:role/anything",
		"arn:aws:s3:::*", "not needed, but required!",
	} {
		if got := sessionARN("RoleArn", placeholder); !strings.HasSuffix(got, ":user/ann") {
			t.Errorf("%q: the session is %s", placeholder, got)
		}
	}
	if got := sessionARN("RoleArn", role, "RoleSessionName", "job"); !strings.HasSuffix(got, ":assumed-role/reader/job") {
		t.Errorf("the session of a real role is %s", got)
	}
	for _, mistyped := range []string{
		role + "s", strings.Replace(role, "::", ":", 1) + "s", strings.Replace(role, "role/", "roles/", 1),
		"reader", "arn:aws:iam::123456789012:role/reader",
	} {
		if r := b.call(ann, ServiceSTS, "AssumeRole", "RoleArn", mistyped, "RoleSessionName", "job"); r.status/100 != 4 {
			t.Errorf("%q: got status %d, want a client error", mistyped, r.status)
		}
	}
}
