//go:build integration

package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
	"holdfast/internal/testsupport/oidctest"
	"holdfast/internal/testsupport/servertest"
)

const formType = "application/x-www-form-urlencoded"

// auditedServer is a server with an audit log and the bucket "photos".
type auditedServer struct {
	*servertest.Server
	fixture  *servertest.Fixture
	requests int
}

// auditLine holds the audit entry fields that identify the caller, under their documented names.
type auditLine struct {
	AccessKey, ClaimedAccessKey, NewAccessKey string
	User, Issuer, Subject, Error, UserAgent   string
	ParentKeys                                []string
	API                                       struct {
		Name, Object string
		Source       *audit.Source
	}
}

func startAuditedServer(t *testing.T) *auditedServer {
	t.Helper()
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	f.Config.Audit = audit.Config{Dir: filepath.Join(f.Dir, "audit")}
	s := &auditedServer{Server: f.Start(t), fixture: f}
	s.send(t, servertest.Root, "s3", http.MethodPut, "/photos", "")
	return s
}

func (s *auditedServer) search(t *testing.T, f audit.Filter) []auditLine {
	t.Helper()
	page, err := s.Operator.Audit(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	lines := make([]auditLine, len(page.Lines))
	for i, text := range page.Lines {
		if err := json.Unmarshal(text, &lines[i]); err != nil {
			t.Fatal(err)
		}
	}
	return lines
}

// send sends a request, and returns its audit line and the response body.
func (s *auditedServer) send(t *testing.T, c sigv4.Credentials, service, method, target, body string, headers ...string) (line auditLine, response string) {
	t.Helper()
	s.requests++
	agent := fmt.Sprint("request-", s.requests)
	_, response = s.SendRequest(t, c, service, method, target, body, append(headers, "User-Agent", agent)...)
	servertest.Eventually(t, "the request is in the audit log", func() bool {
		lines := s.search(t, audit.Filter{})
		i := slices.IndexFunc(lines, func(l auditLine) bool { return l.UserAgent == agent })
		if i >= 0 {
			line = lines[i]
		}
		return i >= 0
	})
	return line, response
}

// createSession calls STS and returns the audit entry and the new credentials.
func (s *auditedServer) createSession(t *testing.T, c sigv4.Credentials, form string) (auditLine, sigv4.Credentials) {
	t.Helper()
	line, text := s.send(t, c, "sts", http.MethodPost, "/", form, "Content-Type", formType)
	created := sigv4.Credentials{
		AccessKey: servertest.XMLElement(text, "AccessKeyId"), SecretKey: servertest.XMLElement(text, "SecretAccessKey"),
		SessionToken: servertest.XMLElement(text, "SessionToken"),
	}
	if created.AccessKey == "" {
		t.Fatal(text)
	}
	if line.NewAccessKey != created.AccessKey {
		t.Errorf("%s: newAccessKey = %q, want %q", line.API.Name, line.NewAccessKey, created.AccessKey)
	}
	return line, created
}

func TestAuditSeparatesClaimedFromVerifiedKeys(t *testing.T) {
	s := startAuditedServer(t)
	ann := s.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`))
	calls := []struct{ name, service, method, target, body string }{
		{"DeleteObject", "s3", http.MethodDelete, "/photos/a", ""},
		{"admin:accounts/create", "s3", http.MethodPost, "/-/admin/v1/accounts/create?name=x", ""},
		{"minio:add-user", "s3", http.MethodPut, "/minio/admin/v3/add-user?accessKey=x", ""},
		{"iam:CreateUser", "iam", http.MethodPost, "/", "Action=CreateUser&UserName=x"},
	}

	t.Run("wrong secret", func(t *testing.T) {
		for _, key := range []string{ann.AccessKey, servertest.Root.AccessKey} {
			for _, c := range calls {
				got, _ := s.send(t, sigv4.Credentials{AccessKey: key, SecretKey: "wrong"}, c.service, c.method, c.target, c.body)
				if got.API.Name != c.name || got.ClaimedAccessKey != key || got.AccessKey != "" || got.User != "" || got.Error != "SignatureDoesNotMatch" {
					t.Errorf("%s with key %s: got %+v", c.name, key, got)
				}
			}
		}
	})

	t.Run("denied admin call", func(t *testing.T) {
		for _, c := range calls[1:] {
			got, _ := s.send(t, ann, c.service, c.method, c.target, c.body)
			if got.API.Name != c.name || got.AccessKey != ann.AccessKey || !strings.HasSuffix(got.User, ":user/ann") || got.Error != "AccessDenied" {
				t.Errorf("%s: got %+v", c.name, got)
			}
		}
	})

	t.Run("copy source", func(t *testing.T) {
		s.send(t, ann, "s3", http.MethodPut, "/photos/source", "x")
		source := []string{"X-Amz-Copy-Source", "photos/source"}
		if got, _ := s.send(t, ann, "s3", http.MethodDelete, "/photos/a", "", source...); got.API.Source != nil {
			t.Errorf("DeleteObject has the source %+v", got.API.Source)
		}
		if got, _ := s.send(t, ann, "s3", http.MethodPut, "/photos/a", "", source...); got.API.Source == nil {
			t.Error("CopyObject has no source")
		}
	})

	t.Run("swapped keys", func(t *testing.T) {
		for _, c := range []sigv4.Credentials{ann, servertest.Root} {
			for _, call := range calls {
				s.send(t, sigv4.Credentials{AccessKey: c.SecretKey, SecretKey: c.AccessKey}, call.service, call.method, call.target, call.body)
			}
			secret := url.QueryEscape(c.SecretKey)
			s.send(t, sigv4.Credentials{}, "s3", http.MethodGet, "/photos/a?Expires=9999999999&Signature=x&AWSAccessKeyId="+secret, "")
			s.send(t, servertest.Root, "iam", http.MethodPost, "/", "Action=DeleteAccessKey&UserName=ann&AccessKeyId="+secret)
			s.send(t, servertest.Root, "s3", http.MethodDelete, "/minio/admin/v3/delete-service-account?accessKey="+secret, "")
		}
		paths, err := filepath.Glob(filepath.Join(s.fixture.Config.Audit.Dir, "*.log"))
		if err != nil || len(paths) == 0 {
			t.Fatalf("no audit files: %v", err)
		}
		logs := map[string]string{"the debug log": s.fixture.Log.String()}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			logs[filepath.Base(path)] = string(text)
		}
		for name, text := range logs {
			if n := strings.Count(text, ann.SecretKey) + strings.Count(text, servertest.Root.SecretKey); n > 0 {
				t.Errorf("%s contains a secret key %d times", name, n)
			}
		}
	})
}

func TestAuditTracesCredentials(t *testing.T) {
	s := startAuditedServer(t)
	allow := servertest.PolicyDocument(`{"Effect":"Allow","Action":["s3:*","sts:AssumeRole"],"Resource":"*"}`)
	ann := s.CreateUser(t, "ann", allow)
	idp := oidctest.New(t)
	provider := servertest.XMLElement(s.CallIAM(t, "CreateOpenIDConnectProvider", "Url", idp.Issuer, "ClientIDList.member.1", "app"), "OpenIDConnectProviderArn")
	_, host, _ := strings.Cut(provider, ":oidc-provider/")
	role := servertest.XMLElement(s.CallIAM(t, "CreateRole", "RoleName", "etl", "AssumeRolePolicyDocument", servertest.PolicyDocument(
		`{"Effect":"Allow","Principal":{"AWS":"`+strings.Split(provider, ":")[4]+`"},"Action":"sts:AssumeRole"}`,
		`{"Effect":"Allow","Principal":{"Federated":"`+provider+`"},"Action":"sts:AssumeRoleWithWebIdentity",
		  "Condition":{"StringEquals":{"`+host+`:sub":"carol"}}}`)), "Arn")
	s.CallIAM(t, "PutRolePolicy", "RoleName", "etl", "PolicyName", "p", "PolicyDocument", allow)
	roleArguments := "&RoleSessionName=job&RoleArn=" + url.QueryEscape(role)

	t.Run("new keys", func(t *testing.T) {
		if found := s.search(t, audit.Filter{User: ann.AccessKey, Operation: "iam:CreateAccessKey"}); len(found) != 1 {
			t.Errorf("found %d lines that create the key, want 1", len(found))
		}
		for _, call := range []string{"accounts/create?name=other", "accounts/key?name=other", "replication/sources/add?source=site&buckets=photos"} {
			got, text := s.send(t, servertest.Root, "s3", http.MethodPost, "/-/admin/v1/"+call, "")
			if got.NewAccessKey == "" || !strings.Contains(text, `"access_key":"`+got.NewAccessKey+`"`) {
				t.Errorf("%s: got %+v", call, got)
			}
		}
	})

	t.Run("chained sessions", func(t *testing.T) {
		_, own := s.createSession(t, ann, "Action=GetSessionToken")
		_, first := s.createSession(t, own, "Action=AssumeRole"+roleArguments)
		_, second := s.createSession(t, first, "Action=AssumeRole"+roleArguments)
		got, _ := s.send(t, second, "s3", http.MethodDelete, "/photos/chained", "")
		parents := []string{ann.AccessKey, own.AccessKey, first.AccessKey}
		if !slices.Equal(got.ParentKeys, parents) {
			t.Errorf("parentKeys = %v, want %v", got.ParentKeys, parents)
		}
		for _, key := range parents {
			if found := s.search(t, audit.Filter{User: key, Key: "chained"}); len(found) != 1 {
				t.Errorf("a search for %s finds %d lines of its descendant, want 1", key, len(found))
			}
		}
	})

	t.Run("identity provider", func(t *testing.T) {
		token := idp.Sign(t, time.Now(), oidctest.Claims{"sub": "carol"})
		signIn, web := s.createSession(t, sigv4.Credentials{}, "Action=AssumeRoleWithWebIdentity&WebIdentityToken="+token+roleArguments)
		chain, chained := s.createSession(t, web, "Action=AssumeRole"+roleArguments)
		use, _ := s.send(t, chained, "s3", http.MethodDelete, "/photos/web", "")
		for _, got := range []auditLine{signIn, chain, use} {
			if got.Issuer != idp.Issuer || got.Subject != "carol" {
				t.Errorf("%s: issuer %q and subject %q, want %q and carol", got.API.Name, got.Issuer, got.Subject, idp.Issuer)
			}
		}
	})
}
