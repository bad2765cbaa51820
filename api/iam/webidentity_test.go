package iam

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/oidc"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/oidctest"
)

// startProvider starts an identity provider and registers it with the client ID "app".
func (f *fixture) startProvider() *oidctest.Provider {
	f.Helper()
	p := oidctest.New(f)
	f.mustCall(f.root, "CreateOpenIDConnectProvider", "Url", p.Issuer, "ClientIDList.member.1", "app")
	return p
}

// trustAnn returns a statement that allows the provider's user "ann" to assume a role and tag the
// session.
func trustAnn(arn string) string {
	_, name, _ := strings.Cut(arn, ":oidc-provider/")
	return `{"Effect":"Allow","Principal":{"Federated":"` + arn + `"},"Action":["sts:AssumeRoleWithWebIdentity","sts:TagSession"],"Condition":{"StringEquals":{"` + name + `:sub":"ann"}}}`
}

// signIn sends an unsigned AssumeRoleWithWebIdentity request.
func (f *fixture) signIn(role, token string, pairs ...string) reply {
	f.Helper()
	return f.call(sigv4.Credentials{}, ServiceSTS, actionWebIdentity, append([]string{"RoleArn", role, "RoleSessionName", "job", parameterToken, token}, pairs...)...)
}

func (r reply) credentials() sigv4.Credentials {
	return sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
}

func TestSignInWithToken(t *testing.T) {
	b := newFixture(t)
	idp := b.startProvider()
	arn := b.mustCall(b.root, "ListOpenIDConnectProviders").value("Arn")
	role := b.mustCall(b.root, "CreateRole", "RoleName", "staff", "AssumeRolePolicyDocument", policyDocument(trustAnn(arn))).value("Arn")
	_, host, _ := strings.Cut(arn, ":oidc-provider/")
	b.mustCall(b.root, "PutRolePolicy", "RoleName", "staff", "PolicyName", "p", "PolicyDocument", policyDocument(
		policyStatement("Allow", "iam:ListUsers", "*", `"StringEquals":{"`+host+`:sub":"ann","aws:PrincipalTag/Team":"blue","aws:FederatedProvider":"`+arn+`"}`),
		policyStatement("Allow", "iam:GetUser", "arn:aws:iam::*:user/${"+host+":sub}", "")))
	tags := map[string]any{"principal_tags": map[string]any{"Team": []string{"red", "blue"}}}
	token := idp.Sign(t, b.clock(), oidctest.Claims{"https://aws.amazon.com/tags": tags})
	got := b.signIn(role, token+"\n", "DurationSeconds", "900")
	if got.status != http.StatusOK {
		t.Fatal(got.text)
	}
	for element, want := range map[string]string{
		"SubjectFromWebIdentityToken": "ann", "Audience": "app", "Provider": idp.Issuer, "Arn": "arn:aws:sts::" + b.accountID() + ":assumed-role/staff/job",
		"Expiration": b.clock().Add(15 * time.Minute).Format("2006-01-02T15:04:05Z"),
	} {
		if v := got.value(element); v != want {
			t.Errorf("%s is %q, want %q", element, v, want)
		}
	}
	session := got.credentials()
	if who := b.call(session, ServiceSTS, "GetCallerIdentity"); who.value("Arn") != got.value("Arn") {
		t.Error(who.text)
	}
	b.mustCall(session, "ListUsers")
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	b.mustCall(session, "GetUser", "UserName", "ann")
	b.wantError(codeAccessDenied, b.call(session, ServiceIAM, "CreateUser", "UserName", "eve"))
	if strings.Contains(b.log.String(), token[:40]) || strings.Contains(b.log.String(), session.SecretKey) {
		t.Error("the log has a token or a secret")
	}
	bound := b.signIn(role, token, "Policy", policyDocument(policyStatement("Allow", "iam:GetUser", "*", "")))
	b.mustCall(bound.credentials(), "GetUser", "UserName", "ann")
	b.wantError(codeAccessDenied, b.call(bound.credentials(), ServiceIAM, "ListUsers"))
	if bound.value("PackedPolicySize") == "" {
		t.Error("response lacks PackedPolicySize")
	}
	untagged := b.signIn(role, idp.Sign(t, b.clock(), nil)).credentials()
	b.wantError(codeAccessDenied, b.call(untagged, ServiceIAM, "ListUsers"))
}

func TestSignInErrorsUseAWSCodes(t *testing.T) {
	b := newFixture(t)
	idp := b.startProvider()
	arn := b.mustCall(b.root, "ListOpenIDConnectProviders").value("Arn")
	trust := policyDocument(strings.Replace(trustAnn(arn), `,"sts:TagSession"`, "", 1))
	role := b.mustCall(b.root, "CreateRole", "RoleName", "staff", "AssumeRolePolicyDocument", trust).value("Arn")
	now := b.clock()
	good := idp.Sign(t, now, nil)
	tagged := idp.Sign(t, now, oidctest.Claims{"https://aws.amazon.com/tags": map[string]any{"principal_tags": map[string]any{"a": []string{"b"}}}})
	stranger := oidctest.New(t)
	for _, c := range []struct {
		name, code string
		status     int
		got        reply
	}{
		{"no token", access.CodeValidation, 400, b.signIn(role, "")},
		{"no JWT", oidc.CodeInvalidToken, 400, b.signIn(role, "abcdef")},
		{"unknown provider", oidc.CodeInvalidToken, 400, b.signIn(role, stranger.Sign(t, now, nil))},
		{"expired", oidc.CodeExpired, 400, b.signIn(role, idp.Sign(t, now.Add(-2*time.Hour), nil))},
		{"not valid yet", oidc.CodeRejected, 403, b.signIn(role, idp.Sign(t, now, oidctest.Claims{"nbf": now.Add(time.Hour).Unix()}))},
		{"another user", codeAccessDenied, 403, b.signIn(role, idp.Sign(t, now, oidctest.Claims{"sub": "eve"}))},
		{"another role", codeAccessDenied, 403, b.signIn(role+"x", good)},
		{"another path", codeAccessDenied, 403, b.signIn(strings.Replace(role, "role/", "role/x/", 1), good)},
		{"another account", oidc.CodeInvalidToken, 400, b.signIn("arn:aws:iam::111122223333:role/staff", good)},
		{"no role", access.CodeValidation, 400, b.signIn("", good)},
		{"a user", access.CodeValidation, 400, b.signIn("arn:aws:iam::"+b.accountID()+":user/staff", good)},
		{"tags that the role does not allow", codeAccessDenied, 403, b.signIn(role, tagged)},
		{"tags of the caller's", codeInvalidParameter, 400, b.signIn(role, good, "Tags.member.1.Key", "a", "Tags.member.1.Value", "b")},
		{"a long session", access.CodeValidation, 400, b.signIn(role, good, "DurationSeconds", "3601")},
		{"a short session", access.CodeValidation, 400, b.signIn(role, good, "DurationSeconds", "899")},
		{"a long policy", access.CodePackedPolicyTooLarge, 400, b.signIn(role, good, "Policy", policyDocument(policyStatement("Allow", "s3:"+strings.Repeat("a", 3000), "*", "")))},
		{"a broken policy", policy.CodeMalformedPolicyDocument, 400, b.signIn(role, good, "Policy", "{")},
		{"another operation without a signature", codeMissingToken, 403, b.call(sigv4.Credentials{}, ServiceSTS, "AssumeRole", "RoleArn", role, "RoleSessionName", "job")},
	} {
		if c.got.code != c.code || c.got.status != c.status {
			t.Errorf("%s: %d %s", c.name, c.got.status, c.got.text)
		}
	}
	if got := b.signIn(role, good); got.status != http.StatusOK {
		t.Error(got.text)
	}
	b.mustCall(b.root, "DeleteOpenIDConnectProvider", parameterProvider, arn)
	b.wantError(oidc.CodeInvalidToken, b.signIn(role, good))
}

// Trust policy conditions on the caller's address also apply to tokens, and request data cannot
// substitute for a claim.
func TestTrustPolicyChecksSourceIP(t *testing.T) {
	b := newFixture(t)
	idp := b.startProvider()
	arn := b.mustCall(b.root, "ListOpenIDConnectProviders").value("Arn")
	near := strings.Replace(trustAnn(arn), `"Condition":{`, `"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"},`, 1)
	far := strings.Replace(near, "192.0.2.0/24", "198.51.100.0/24", 1)
	token := idp.Sign(t, b.clock(), nil)
	for name, c := range map[string]struct {
		trust string
		want  int
	}{"near": {near, 200}, "far": {far, 403}} {
		role := b.mustCall(b.root, "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", policyDocument(c.trust)).value("Arn")
		if got := b.signIn(role, token); got.status != c.want {
			t.Errorf("%s: %d %s", name, got.status, got.text)
		}
	}
}

// An unsigned request is routed to this API only if it cannot be an S3 request.
func TestIsUnsignedSTSRequest(t *testing.T) {
	query := "/?Action=AssumeRoleWithWebIdentity&Version=2011-06-15"
	for _, c := range []struct {
		method, path, kind, signed string
		want                       bool
	}{
		{"POST", "/", "application/x-www-form-urlencoded; charset=utf-8", "", true}, {"POST", query, "", "", true}, {"GET", query, "", "", true},
		{"POST", "/", "multipart/form-data", "", false}, {"GET", "/", "", "", false}, {"PUT", query, "", "", false}, {"POST", "/", "application/x-www-form-urlencoded", "AWS a:b", false},
	} {
		r := httptest.NewRequest(c.method, c.path, http.NoBody)
		r.Header.Set("Content-Type", c.kind)
		if c.signed != "" {
			r.Header.Set("Authorization", c.signed)
		}
		if got := IsUnsignedSTSRequest(r); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// MinIO's documentation puts the parameters in the query string of a POST, and AWS also accepts
// GET.
func TestParametersInQuery(t *testing.T) {
	b := newFixture(t)
	idp := b.startProvider()
	role := b.mustCall(b.root, "CreateRole", "RoleName", "staff", "AssumeRolePolicyDocument", policyDocument(trustAnn(b.mustCall(b.root, "ListOpenIDConnectProviders").value("Arn")))).value("Arn")
	form := url.Values{"Action": {actionWebIdentity}, "RoleArn": {role}, "RoleSessionName": {"job"}, parameterToken: {idp.Sign(t, b.clock(), nil)}}
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		w := httptest.NewRecorder()
		b.server.ServeHTTP(w, httptest.NewRequest(method, "https://127.0.0.1:9000/?"+form.Encode(), http.NoBody))
		if w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", method, w.Code, w.Body)
		}
	}
}

func TestProviderLifecycle(t *testing.T) {
	b := newFixture(t)
	print := strings.Repeat("A1:", 19) + "A1"
	made := b.mustCall(b.root, "CreateOpenIDConnectProvider", "Url", "https://id.example.com/realms/Staff", "ClientIDList.member.1", "app", "ThumbprintList.member.1", print,
		"Tags.member.1.Key", "team", "Tags.member.1.Value", "blue")
	arn := "arn:aws:iam::" + b.accountID() + ":oidc-provider/id.example.com/realms/Staff"
	if made.value(parameterProvider) != arn || made.value("Key") != "team" {
		t.Fatal(made.text)
	}
	b.wantError(access.CodeAlreadyExists, b.call(b.root, ServiceIAM, "CreateOpenIDConnectProvider", "Url", "https://id.example.com/realms/staff"))
	b.wantError(access.CodeAlreadyExists, b.call(b.root, ServiceIAM, "CreateOpenIDConnectProvider", "Url", "https://id.example.com/realms/Staff/"))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "CreateOpenIDConnectProvider", "Url", "http://id.example.com"))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "CreateOpenIDConnectProvider", "Url", "https://x.example.com", "ThumbprintList.member.1", "abc"))
	b.wantError(codeNotImplemented, b.call(b.root, ServiceIAM, "CreateOpenIDConnectProvider", "Url", "https://x.example.com", "ContextProvider.SubjectTypeValue", "x"))
	of := []string{parameterProvider, arn}
	b.mustCall(b.root, "AddClientIDToOpenIDConnectProvider", append(of, "ClientID", "web")...)
	b.mustCall(b.root, "AddClientIDToOpenIDConnectProvider", append(of, "ClientID", "web")...)
	b.mustCall(b.root, "RemoveClientIDFromOpenIDConnectProvider", append(of, "ClientID", "app")...)
	b.mustCall(b.root, "TagOpenIDConnectProvider", append(of, "Tags.member.1.Key", "site", "Tags.member.1.Value", "x")...)
	b.mustCall(b.root, "UntagOpenIDConnectProvider", append(of, "TagKeys.member.1", "team")...)
	got := b.mustCall(b.root, "GetOpenIDConnectProvider", of...)
	want := "<Url>id.example.com/realms/Staff</Url><ClientIDList><member>web</member></ClientIDList><ThumbprintList><member>" + strings.ReplaceAll(print, ":", "") + "</member></ThumbprintList>"
	if !strings.Contains(got.text, want) || fmt.Sprint(got.values("Key")) != "[site]" {
		t.Error(got.text)
	}
	b.mustCall(b.root, "UpdateOpenIDConnectProviderThumbprint", append(of, "ThumbprintList.member.1", strings.Repeat("b2", 20))...)
	if got := b.mustCall(b.root, "GetOpenIDConnectProvider", of...); !strings.Contains(got.text, "<ThumbprintList><member>"+strings.Repeat("b2", 20)+"</member></ThumbprintList>") {
		t.Error(got.text)
	}
	if got := b.mustCall(b.root, "ListOpenIDConnectProviderTags", of...); got.value("Value") != "x" || got.value("IsTruncated") != "false" {
		t.Error(got.text)
	}
	b.mustCall(b.root, "DeleteOpenIDConnectProvider", of...)
	b.mustCall(b.root, "DeleteOpenIDConnectProvider", of...)
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetOpenIDConnectProvider", of...))
	if got := b.mustCall(b.root, "ListOpenIDConnectProviders"); strings.Contains(got.text, "member") {
		t.Error(got.text)
	}
}
