package iam

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/metatest"
)

const (
	allowAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`
	rootUser = "rooter"
	rootPass = "the-password-of-root"
)

// fixture is a Server with its own Store.
type fixture struct {
	*testing.T
	server *Server
	store  *access.Store
	log    bytes.Buffer
	now    atomic.Int64
	root   sigv4.Credentials
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	b := &fixture{T: t, root: sigv4.Credentials{AccessKey: rootUser, SecretKey: rootPass}}
	b.now.Store(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).UnixNano())
	raw := make([]byte, secret.Size)
	for i := range raw {
		raw[i] = byte(i * 7)
	}
	shared, err := secret.Parse(base64.StdEncoding.EncodeToString(raw))
	if err != nil {
		t.Fatal(err)
	}
	root, err := secret.NewRoot(rootUser, rootPass)
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.NewTextHandler(&b.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	if b.store, err = access.New(access.Config{Metadata: metatest.New(1), Secret: shared, Root: root, Now: b.clock, Logger: logger}); err != nil {
		t.Fatal(err)
	}
	if b.server, err = New(Config{Store: b.store, Now: b.clock, Logger: logger}); err != nil {
		t.Fatal(err)
	}
	return b
}

func (f *fixture) clock() time.Time { return time.Unix(0, f.now.Add(1)).UTC() }

// reply holds the status, error code and body of a response.
type reply struct {
	status     int
	code, text string
}

// value returns the text of the first element with the given name.
func (r reply) value(name string) string {
	_, rest, ok := strings.Cut(r.text, "<"+name+">")
	if !ok {
		return ""
	}
	text, _, _ := strings.Cut(rest, "<")
	return text
}

// values returns the text of all elements with the given name.
func (r reply) values(name string) (all []string) {
	for rest := r.text; ; {
		_, after, ok := strings.Cut(rest, "<"+name+">")
		if !ok {
			return all
		}
		text, next, _ := strings.Cut(after, "<")
		all, rest = append(all, text), next
	}
}

// call sends a request with pairs as parameter names and values. The request is unsigned if c has
// no access key.
func (f *fixture) call(c sigv4.Credentials, service, action string, pairs ...string) reply {
	f.Helper()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return f.send(c, service, form.Encode())
}

func (f *fixture) send(c sigv4.Credentials, service, body string) reply {
	f.Helper()
	r := httptest.NewRequest(http.MethodPost, "https://127.0.0.1:9000/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if c.AccessKey != "" {
		sum := sha256.Sum256([]byte(body))
		sigv4.Sign(r, c, "us-east-1", service, f.clock(), hex.EncodeToString(sum[:]))
	}
	w := httptest.NewRecorder()
	f.server.ServeHTTP(w, r)
	out := reply{status: w.Code, text: w.Body.String()}
	if err := xml.Unmarshal(w.Body.Bytes(), new(struct{})); err != nil {
		f.Errorf("%s: no XML: %v: %s", body, err, out.text)
	}
	if out.status != http.StatusOK {
		out.code = out.value("Code")
	}
	return out
}

// mustCall calls an IAM operation and fails the test unless it succeeds.
func (f *fixture) mustCall(c sigv4.Credentials, action string, pairs ...string) reply {
	f.Helper()
	r := f.call(c, ServiceIAM, action, pairs...)
	if r.status != http.StatusOK {
		f.Fatalf("%s %q: %d %s", action, pairs, r.status, r.text)
	}
	return r
}

func (f *fixture) wantError(want string, r reply) {
	f.Helper()
	if r.code != want {
		f.Errorf("got %d %q (%s), want %s", r.status, r.code, r.value("Message"), want)
	}
}

// createUser creates a user with an access key and, unless policy is empty, an inline policy.
func (f *fixture) createUser(name, policy string) sigv4.Credentials {
	f.Helper()
	f.mustCall(f.root, "CreateUser", "UserName", name)
	if policy != "" {
		f.mustCall(f.root, "PutUserPolicy", "UserName", name, "PolicyName", "p", "PolicyDocument", policy)
	}
	k := f.mustCall(f.root, "CreateAccessKey", "UserName", name)
	return sigv4.Credentials{AccessKey: k.value("AccessKeyId"), SecretKey: k.value("SecretAccessKey")}
}

// accountID returns the ID of the first account.
func (f *fixture) accountID() string { return f.store.FirstAccount().ID }

func TestUserLifecycle(t *testing.T) {
	b := newFixture(t)
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetUser", "UserName", "ann"))
	made := b.mustCall(b.root, "CreateUser", "UserName", "ann", "Path", "/staff/", "Tags.member.1.Key", "team", "Tags.member.1.Value", "blue")
	if got := made.value("Arn"); got != "arn:aws:iam::"+b.accountID()+":user/staff/ann" {
		t.Errorf("made %s", got)
	}
	b.wantError(access.CodeAlreadyExists, b.call(b.root, ServiceIAM, "CreateUser", "UserName", "ANN"))
	key := b.mustCall(b.root, "CreateAccessKey", "UserName", "ann")
	ann := sigv4.Credentials{AccessKey: key.value("AccessKeyId"), SecretKey: key.value("SecretAccessKey")}
	who := b.call(ann, ServiceSTS, "GetCallerIdentity")
	if who.value("Arn") != made.value("Arn") || who.value("UserId") != made.value("UserId") || who.value("Account") != b.accountID() {
		t.Errorf("the caller is %s", who.text)
	}
	policy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:GetUser","Resource":"arn:aws:iam::` + b.accountID() + `:user/staff/${aws:username}"}]}`
	b.mustCall(b.root, "PutUserPolicy", "UserName", "ann", "PolicyName", "see", "PolicyDocument", policy)
	if got, _ := url.PathUnescape(b.mustCall(b.root, "GetUserPolicy", "UserName", "ann", "PolicyName", "see").value("PolicyDocument")); got != policy {
		t.Errorf("the policy came back as %s", got)
	}
	if got := b.mustCall(ann, "GetUser"); got.value("UserName") != "ann" || got.value("Key") != "team" {
		t.Errorf("ann sees %s", got.text)
	}
	b.wantError(codeAccessDenied, b.call(ann, ServiceIAM, "GetUser", "UserName", "bob"))
	b.mustCall(b.root, "CreateGroup", "GroupName", "g")
	b.mustCall(b.root, "AddUserToGroup", "GroupName", "g", "UserName", "ann")
	if got := b.mustCall(b.root, "GetGroup", "GroupName", "g").values("UserName"); !slices.Equal(got, []string{"ann"}) {
		t.Errorf("in the group: %q", got)
	}
	b.mustCall(b.root, "PutGroupPolicy", "GroupName", "g", "PolicyName", "all", "PolicyDocument", allowAll)
	if got := b.mustCall(ann, "ListUsers").values("UserName"); !slices.Equal(got, []string{"ann"}) {
		t.Errorf("the group's policy lists %q", got)
	}
	b.wantError(access.CodeDeleteConflict, b.call(b.root, ServiceIAM, "DeleteUser", "UserName", "ann"))
	b.mustCall(b.root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKey, "Status", "Inactive")
	b.wantError(codeBadSignature, b.call(ann, ServiceIAM, "ListUsers"))
	for _, step := range [][]string{
		{"DeleteAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKey}, {"DeleteUserPolicy", "UserName", "ann", "PolicyName", "see"},
		{"RemoveUserFromGroup", "GroupName", "g", "UserName", "ann"}, {"DeleteUser", "UserName", "ann"},
	} {
		b.mustCall(b.root, step[0], step[1:]...)
	}
	b.wantError(access.CodeNoSuchEntity, b.call(b.root, ServiceIAM, "GetUser", "UserName", "ann"))
	if strings.Contains(b.log.String(), ann.SecretKey) || strings.Contains(b.log.String(), rootPass) {
		t.Error("a secret is in the log")
	}
}

func TestManagedPoliciesHaveVersions(t *testing.T) {
	b := newFixture(t)
	arn := b.mustCall(b.root, "CreatePolicy", "PolicyName", "p", "PolicyDocument", allowAll).value("Arn")
	ann := b.createUser("ann", "")
	b.mustCall(b.root, "AttachUserPolicy", "UserName", "ann", "PolicyArn", arn)
	b.mustCall(ann, "ListRoles")
	deny := strings.Replace(allowAll, "Allow", "Deny", 1)
	if got := b.mustCall(b.root, "CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", deny, "SetAsDefault", "true"); got.value("VersionId") != "v2" || got.value("IsDefaultVersion") != "true" {
		t.Errorf("%s", got.text)
	}
	b.wantError(codeAccessDenied, b.call(ann, ServiceIAM, "ListRoles"))
	b.wantError(access.CodeDeleteConflict, b.call(b.root, ServiceIAM, "DeletePolicyVersion", "PolicyArn", arn, "VersionId", "v2"))
	b.mustCall(b.root, "SetDefaultPolicyVersion", "PolicyArn", arn, "VersionId", "v1")
	b.mustCall(ann, "ListRoles")
	if got := b.mustCall(b.root, "ListPolicyVersions", "PolicyArn", arn).values("VersionId"); !slices.Equal(got, []string{"v2", "v1"}) {
		t.Errorf("versions %q", got)
	}
	if got := b.mustCall(b.root, "ListEntitiesForPolicy", "PolicyArn", arn).values("UserName"); !slices.Equal(got, []string{"ann"}) {
		t.Errorf("attached to %q", got)
	}
	if got := b.mustCall(b.root, "GetPolicy", "PolicyArn", arn).value("AttachmentCount"); got != "1" {
		t.Errorf("attached %s times", got)
	}
	b.wantError(access.CodeDeleteConflict, b.call(b.root, ServiceIAM, "DeletePolicy", "PolicyArn", arn))
	b.wantError(policy.CodeMalformedPolicyDocument, b.call(b.root, ServiceIAM, "CreatePolicy", "PolicyName", "q", "PolicyDocument", "{"))
	b.wantError(access.CodeUnmodifiable, b.call(b.root, ServiceIAM, "DeletePolicy", "PolicyArn", "arn:aws:iam::aws:policy/AmazonS3FullAccess"))
}

func TestPaginationListsEachUserOnce(t *testing.T) {
	b := newFixture(t)
	names := []string{"Ab", "aa", "Ad", "ac", "b", "B2", "a"}
	for _, n := range names {
		b.mustCall(b.root, "CreateUser", "UserName", n)
	}
	want := []string{"a", "aa", "Ab", "ac", "Ad", "b", "B2"}
	for size := 1; size <= len(names)+1; size++ {
		var got []string
		for marker := ""; ; {
			r := b.mustCall(b.root, "ListUsers", "MaxItems", fmt.Sprint(size), "Marker", marker)
			got = append(got, r.values("UserName")...)
			if marker = r.value("Marker"); r.value("IsTruncated") != fmt.Sprint(marker != "") {
				t.Fatalf("%s", r.text)
			}
			if marker == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("pages of %d: %q", size, got)
		}
	}
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "ListUsers", "MaxItems", "0"))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "ListUsers", "Marker", "*"))
}

func TestAccountsAreIsolated(t *testing.T) {
	b := newFixture(t)
	ann := b.createUser("ann", allowAll)
	own := b.mustCall(b.root, "CreatePolicy", "PolicyName", "p", "PolicyDocument", allowAll).value("Arn")
	_, other, err := b.store.CreateAccount(t.Context(), access.AccountSpec{Name: "other"})
	if err != nil {
		t.Fatal(err)
	}
	b.wantError(access.CodeNoSuchEntity, b.call(other, ServiceIAM, "GetUser", "UserName", "ann"))
	b.wantError(access.CodeNoSuchEntity, b.call(other, ServiceIAM, "DeleteUser", "UserName", "ann"))
	b.wantError(access.CodeNoSuchEntity, b.call(other, ServiceIAM, "GetPolicy", "PolicyArn", own))
	b.wantError(access.CodeNoSuchEntity, b.call(other, ServiceIAM, "GetAccessKeyLastUsed", "AccessKeyId", ann.AccessKey))
	b.mustCall(other, "CreateUser", "UserName", "ann")
	b.wantError(access.CodeNoSuchEntity, b.call(other, ServiceIAM, "AttachUserPolicy", "UserName", "ann", "PolicyArn", own))
	if got := b.mustCall(other, "ListPolicies", "Scope", "Local").values("PolicyName"); len(got) > 0 {
		t.Errorf("the other account has policies %q", got)
	}
}

func TestAssumeRoleChecksTrustPolicy(t *testing.T) {
	b := newFixture(t)
	may := b.createUser("may", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["sts:AssumeRole","sts:TagSession"],"Resource":"*"}]}`)
	stranger, _, err := b.store.CreateAccount(t.Context(), access.AccountSpec{Name: "other"})
	if err != nil {
		t.Fatal(err)
	}
	trust := func(account string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::` + account + `:root"},"Action":["sts:AssumeRole","sts:TagSession"]}]}`
	}
	role := b.mustCall(b.root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", trust(b.accountID()), "MaxSessionDuration", "7200").value("Arn")
	b.mustCall(b.root, "PutRolePolicy", "RoleName", "r", "PolicyName", "p", "PolicyDocument", allowAll)
	foreign := b.mustCall(b.root, "CreateRole", "RoleName", "f", "AssumeRolePolicyDocument", trust(stranger.ID)).value("Arn")
	low := b.createUser("low", "")
	assume := func(c sigv4.Credentials, arn string, pairs ...string) reply {
		return b.call(c, ServiceSTS, "AssumeRole", append([]string{"RoleArn", arn, "RoleSessionName", "sess"}, pairs...)...)
	}
	// A nonexistent role must be indistinguishable from a forbidden one.
	for _, r := range []reply{assume(low, role), assume(may, foreign), assume(may, strings.TrimSuffix(role, "r")+"nowhere")} {
		b.wantError(codeAccessDenied, r)
	}
	b.wantError(access.CodeValidation, assume(may, role, "DurationSeconds", "7201"))
	b.wantError(access.CodeValidation, assume(may, role, "DurationSeconds", "899"))
	b.wantError(access.CodeValidation, assume(may, role, "RoleSessionName", "a/b"))
	b.wantError(policy.CodeMalformedPolicyDocument, assume(may, role, "Policy", "{"))

	session := func(r reply) sigv4.Credentials {
		t.Helper()
		if r.status != 200 {
			t.Fatalf("%d %s", r.status, r.text)
		}
		return sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
	}
	whole := session(assume(may, role, "DurationSeconds", "900"))
	b.mustCall(whole, "ListUsers")
	if got := b.call(whole, ServiceSTS, "GetCallerIdentity").value("Arn"); got != "arn:aws:sts::"+b.accountID()+":assumed-role/r/sess" {
		t.Errorf("the session is %s", got)
	}
	bound := session(assume(may, role, "Policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:ListRoles","Resource":"*"}]}`))
	b.mustCall(bound, "ListRoles")
	b.wantError(codeAccessDenied, b.call(bound, ServiceIAM, "ListUsers"))

	// The trust policy is evaluated on every AssumeRole call. Existing sessions stay valid until
	// they expire or the role is deleted.
	b.mustCall(b.root, "UpdateAssumeRolePolicy", "RoleName", "r", "PolicyDocument", trust(stranger.ID))
	b.wantError(codeAccessDenied, assume(may, role))
	b.mustCall(whole, "ListUsers")
	b.now.Add(int64(901 * time.Second))
	b.wantError("ExpiredToken", b.call(whole, ServiceIAM, "ListUsers"))
	b.mustCall(bound, "ListRoles")
	b.mustCall(b.root, "DeleteRolePolicy", "RoleName", "r", "PolicyName", "p")
	b.wantError(codeAccessDenied, b.call(bound, ServiceIAM, "ListRoles"))
	b.mustCall(b.root, "DeleteRole", "RoleName", "r")
	b.wantError("InvalidToken", b.call(bound, ServiceIAM, "ListRoles"))
}

func TestUserSessions(t *testing.T) {
	b := newFixture(t)
	ann := b.createUser("ann", allowAll)
	r := b.call(ann, ServiceSTS, "GetSessionToken", "DurationSeconds", "900")
	s := sigv4.Credentials{AccessKey: r.value("AccessKeyId"), SecretKey: r.value("SecretAccessKey"), SessionToken: r.value("SessionToken")}
	if got := b.call(s, ServiceSTS, "GetCallerIdentity").value("Arn"); !strings.HasSuffix(got, ":user/ann") {
		t.Errorf("the session is %s", got)
	}
	b.wantError(codeAccessDenied, b.call(s, ServiceIAM, "ListUsers"))
	b.wantError(codeAccessDenied, b.call(s, ServiceSTS, "GetSessionToken"))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceSTS, "GetSessionToken", "DurationSeconds", "3601"))
}

// commonParams holds enough parameters for every operation to get through authorization.
var commonParams = []string{"UserName", "victim", "GroupName", "g", "RoleName", "r", "PolicyName", "p", "PolicyArn", "arn:aws:iam::aws:policy/AmazonS3FullAccess",
	"PolicyDocument", allowAll, "AccessKeyId", "AKIANOTHING", "Status", "Active", "RoleArn", "arn:aws:iam::111122223333:role/r", "RoleSessionName", "sess",
	"AssumeRolePolicyDocument", "{}", "VersionId", "v1", "Url", "https://id.example.com", parameterProvider, "arn:aws:iam::111122223333:oidc-provider/id.example.com", "ClientID", "x"}

// A user without policies cannot run any operation, whether on itself or on other users, and
// changes nothing. A user who is allowed everything except the operation is also denied. A user who
// is allowed only that operation is authorized.
func TestAttack_A15_EveryOperationRequiresPermission(t *testing.T) {
	b := newFixture(t)
	low := b.createUser("low", "")
	b.mustCall(b.root, "CreateUser", "UserName", "victim")
	wrong := low
	wrong.SecretKey += "x"
	one := b.createUser("one", "")
	for name, op := range operationTable() {
		service, action, _ := strings.Cut(name, " ")
		if !op.allowUnsigned {
			b.wantError(codeMissingToken, b.call(sigv4.Credentials{}, service, action, commonParams...))
		}
		b.wantError(codeBadSignature, b.call(wrong, service, action, commonParams...))
		if op.skipAuthorization {
			continue
		}
		own := slices.Clone(commonParams)
		own[1] = "low"
		for _, p := range [][]string{commonParams, own, nil} {
			before := b.snapshot()
			if r := b.call(low, service, action, p...); r.code != codeAccessDenied {
				t.Errorf("%s by a user without policies: %d %s", name, r.status, r.text)
			}
			if after := b.snapshot(); after != before {
				t.Errorf("%s changed something: %s, was %s", name, after, before)
			}
		}
		for field, may := range map[string]bool{"NotAction": false, "Action": true} {
			b.mustCall(b.root, "PutUserPolicy", "UserName", "one", "PolicyName", "p", "PolicyDocument",
				`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","`+field+`":"`+service+":"+action+`","Resource":"*"}]}`)
			if r := b.call(one, service, action, commonParams...); (r.code != codeAccessDenied) != may {
				t.Errorf("%s with %s: %d %s", name, field, r.status, r.text)
			}
		}
	}
}

// snapshot returns a summary of the account's entities, policies and keys, for detecting changes.
func (f *fixture) snapshot() string {
	f.Helper()
	r := f.mustCall(f.root, "GetAccountSummary")
	return r.text[strings.Index(r.text, "<SummaryMap>"):strings.Index(r.text, "<ResponseMetadata>")] +
		f.mustCall(f.root, "ListUserPolicies", "UserName", "low").value("PolicyNames") + strings.Join(f.mustCall(f.root, "ListAccessKeys", "UserName", "low").values("AccessKeyId"), ",") +
		f.mustCall(f.root, "ListAttachedUserPolicies", "UserName", "low").value("PolicyArn")
}

// A policy scoped to some users grants nothing on other users, whatever Path the request specifies.
func TestAttack_A15_PolicyAppliesOnlyToMatchingUsers(t *testing.T) {
	b := newFixture(t)
	arn := "arn:aws:iam::" + b.accountID() + ":user/team/*"
	low := b.createUser("low", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:*","Resource":"`+arn+`"}]}`)
	b.mustCall(b.root, "CreateUser", "UserName", "in", "Path", "/team/")
	b.mustCall(b.root, "CreateUser", "UserName", "out")
	b.mustCall(low, "CreateAccessKey", "UserName", "in")
	for _, p := range [][]string{{"UserName", "out"}, {"UserName", "out", "Path", "/team/"}, {"UserName", "OUT", "Path", "/team/"}, {}} {
		b.wantError(codeAccessDenied, b.call(low, ServiceIAM, "CreateAccessKey", p...))
	}
	b.wantError(codeAccessDenied, b.call(low, ServiceIAM, "PutUserPolicy", "UserName", "low", "PolicyName", "x", "PolicyDocument", allowAll))
}

func TestMalformedRequests(t *testing.T) {
	b := newFixture(t)
	b.wantError(codeInvalidAction, b.call(b.root, ServiceIAM, ""))
	b.wantError(codeInvalidAction, b.call(b.root, ServiceIAM, "Frobnicate"))
	b.wantError(codeNotImplemented, b.call(b.root, ServiceIAM, "CreateLoginProfile"))
	b.wantError(codeNotImplemented, b.call(b.root, ServiceSTS, "CreateUser", "UserName", "x"))
	b.wantError(codeMalformedQuery, b.send(b.root, ServiceIAM, "Action=GetUser&Action=DeleteUser"))
	b.wantError(codeMalformedQuery, b.send(b.root, ServiceIAM, "Action=%zz"))
	b.wantError(codeRequestTooLarge, b.send(b.root, ServiceIAM, "Action=GetUser&x="+strings.Repeat("x", maxBody)))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "DeleteUser"))
	// The signature covers the body, so a different body must be rejected.
	body := "Action=GetUser"
	r := httptest.NewRequest(http.MethodPost, "https://127.0.0.1:9000/", strings.NewReader("Action=DeleteUser&UserName=ann"))
	sum := sha256.Sum256([]byte(body))
	sigv4.Sign(r, b.root, "us-east-1", ServiceIAM, b.clock(), hex.EncodeToString(sum[:]))
	r.Header.Del("X-Amz-Content-Sha256")
	w := httptest.NewRecorder()
	b.server.ServeHTTP(w, r)
	if w.Code != http.StatusForbidden {
		t.Errorf("modified body: %d %s", w.Code, w.Body)
	}
}

// PowerShell saves files with a byte order mark or as UTF-16. Policies must be stored as plain
// UTF-8.
func TestPolicyEncodingsAreNormalized(t *testing.T) {
	b := newFixture(t)
	utf16 := "\xff\xfe"
	for _, r := range allowAll {
		utf16 += string(r) + "\x00"
	}
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	for name, saved := range map[string]string{"mark": "\ufeff" + allowAll, "wide": utf16} {
		b.mustCall(b.root, "PutUserPolicy", "UserName", "ann", "PolicyName", name, "PolicyDocument", saved)
		got := b.mustCall(b.root, "GetUserPolicy", "UserName", "ann", "PolicyName", name).value("PolicyDocument")
		if text, err := url.PathUnescape(got); err != nil || text != allowAll {
			t.Errorf("%s: %q, %v", name, text, err)
		}
		arn := b.mustCall(b.root, "CreatePolicy", "PolicyName", name, "PolicyDocument", saved).value("Arn")
		b.mustCall(b.root, "CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", saved)
	}
	got := b.call(b.root, ServiceIAM, "CreatePolicy", "PolicyName", "half", "PolicyDocument", utf16[:len(utf16)-1])
	b.wantError(policy.CodeMalformedPolicyDocument, got)
	if !strings.Contains(got.value("Message"), "UTF-16") {
		t.Error(got.text)
	}
}

func TestPolicyErrorsNameTheCause(t *testing.T) {
	b := newFixture(t)
	got := b.call(b.root, ServiceIAM, "CreatePolicy", "PolicyName", "p", "PolicyDocument",
		`{"Version":"2012-10-17","Statement":[{"Sid":"Read","Effect":"allow","Action":"s3:GetObject","Resource":"*"}]}`)
	b.wantError(policy.CodeMalformedPolicyDocument, got)
	if m := got.value("Message"); !strings.HasPrefix(m, "Syntax errors in policy. (statement 1 ") || !strings.Contains(m, "Effect must be") {
		t.Error(m)
	}
}
