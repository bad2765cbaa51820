package servertest

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/ports"
)

// Root holds the root credentials of every Fixture.
var Root = sigv4.Credentials{AccessKey: "tester", SecretKey: "tester-password"}

// SendRequest signs a request for the given service with creds, sends it, and returns the status
// code and body of the response. If creds is zero, the request is unsigned. The headers argument
// holds alternating names and values. For a streaming NDJSON response, it returns only the first
// line.
func (s *Server) SendRequest(t *testing.T, creds sigv4.Credentials, service, method, target, body string, headers ...string) (int, string) {
	t.Helper()
	q, err := http.NewRequest(method, "https://"+s.Address+target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		q.Header.Set(headers[i], headers[i+1])
	}
	if creds.AccessKey != "" {
		sum := sha256.Sum256([]byte(body))
		sigv4.Sign(q, creds, "us-east-1", service, time.Now(), hex.EncodeToString(sum[:]))
	}
	resp, err := s.HTTP.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var text []byte
	if resp.Header.Get("Content-Type") == "application/x-ndjson" {
		text, err = bufio.NewReader(resp.Body).ReadSlice('\n')
	} else {
		text, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// CallIAM calls an IAM action as root and returns the response body. pairs holds alternating
// parameter names and values.
func (s *Server) CallIAM(t *testing.T, action string, pairs ...string) string {
	t.Helper()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	code, text := s.SendRequest(t, Root, "iam", "POST", "/", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	if code != http.StatusOK {
		t.Fatalf("%s: %d %s", action, code, text)
	}
	return text
}

// XMLElement returns the text of the first XML element with the given name.
func XMLElement(text, name string) string {
	_, rest, _ := strings.Cut(text, "<"+name+">")
	value, _, _ := strings.Cut(rest, "<")
	return value
}

// CreateUser creates an IAM user with an inline policy and returns its credentials.
func (s *Server) CreateUser(t *testing.T, name, policy string) sigv4.Credentials {
	t.Helper()
	s.CallIAM(t, "CreateUser", "UserName", name)
	s.CallIAM(t, "PutUserPolicy", "UserName", name, "PolicyName", "p", "PolicyDocument", policy)
	k := s.CallIAM(t, "CreateAccessKey", "UserName", name)
	return sigv4.Credentials{AccessKey: XMLElement(k, "AccessKeyId"), SecretKey: XMLElement(k, "SecretAccessKey")}
}

// PolicyDocument returns a policy document that contains the given JSON statements.
func PolicyDocument(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// ReserveAddress reserves a loopback address for TCP and UDP until the test ends. Use it for
// components that cannot be given an open listener, such as gossip. Otherwise, prefer
// Fixture.Listen.
func ReserveAddress(t *testing.T) string {
	t.Helper()
	address, release, err := ports.Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return address
}

// Eventually polls cond until it returns true. It stops immediately if the test has already failed,
// for example because a server exited.
func Eventually(t *testing.T, description string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(Timeout); !cond(); time.Sleep(50 * time.Millisecond) {
		if t.Failed() {
			t.Fatalf("stopped waiting for: %s", description)
		}
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for: %s", description)
		}
	}
}

// IsAccessDenied reports whether err is an S3 AccessDenied error.
func IsAccessDenied(err error) bool { return minio.ToErrorResponse(err).Code == "AccessDenied" }
