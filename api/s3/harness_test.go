package s3

import (
	"bytes"
	"context"
	"encoding/xml"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
)

// testTime is the fixed current time in all tests. It is a Sunday.
var testTime = time.Date(2026, 11, 22, 10, 30, 0, 0, time.UTC)

var testCredentials = sigv4.Credentials{AccessKey: "AKIATEST", SecretKey: "a secret that nobody knows but these tests"}

// testServer is a Server with a fake engine and an HTTP client.
type testServer struct {
	t       testing.TB
	engine  *fakeEngine
	server  *Server
	http    *httptest.Server // TLS
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	log     *logBuffer
	metrics *fakeObserver
}

type logBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.String()
}

type observation struct {
	op      string
	code    int
	in, out int64
}

type fakeObserver struct {
	mu   sync.Mutex
	seen []observation
}

func (o *fakeObserver) Observe(op string, code int, _ float64, in, out int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.seen = append(o.seen, observation{op, code, in, out})
}

func (o *fakeObserver) last() observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.seen) == 0 {
		return observation{}
	}
	return o.seen[len(o.seen)-1]
}

func newTestServer(t testing.TB, options ...func(*Config)) *testServer {
	b := newUnstartedServer(t, options...)
	b.http = httptest.NewTLSServer(b.server)
	t.Cleanup(b.http.Close)
	b.http.Client().Transport.(*http.Transport).DisableCompression = true
	return b
}

// newUnstartedServer returns a testServer that is not listening yet.
func newUnstartedServer(t testing.TB, options ...func(*Config)) *testServer {
	b := &testServer{t: t, engine: newFakeEngine(), log: &logBuffer{}, metrics: &fakeObserver{}, dial: new(net.Dialer).DialContext}
	cfg := Config{
		Engine:      b.engine,
		Credentials: lookupTestCredentials,
		Directory:   testAccounts{},
		Now:         func() time.Time { return testTime }, Metrics: b.metrics,
		Logger: slog.New(slog.NewTextHandler(b.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	for _, f := range options {
		f(&cfg)
	}
	var err error
	if b.server, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	return b
}

// testAccounts is an account directory that holds rootAccount and otherAccount.
type testAccounts struct{}

var (
	rootAccount  = access.Account{ID: "111122223333", Canonical: strings.Repeat("0f", 32), Name: "root", Email: "root@example.org"}
	otherAccount = access.Account{ID: "444455556666", Canonical: strings.Repeat("0e", 32), Name: "other", Email: "other@example.org"}
)

func (testAccounts) find(is func(a *access.Account) bool) (access.Account, bool) {
	for _, a := range []access.Account{rootAccount, otherAccount} {
		if is(&a) {
			return a, true
		}
	}
	return access.Account{}, false
}

func (ta testAccounts) Account(id string) (access.Account, bool) {
	return ta.find(func(a *access.Account) bool { return id == a.ID || id == a.Canonical })
}

func (ta testAccounts) AccountByEmail(email string) (access.Account, bool) {
	return ta.find(func(a *access.Account) bool { return email == a.Email })
}

// rootIdentity returns the identity of an account's root user.
func rootIdentity(a access.Account) *access.Identity {
	return &access.Identity{Account: a,
		Principal: policy.Principal{Type: policy.Root, Account: a.ID, CanonicalID: a.Canonical, ARN: access.RootARN(a.ID), ID: a.ID}}
}

func lookupTestCredentials(_ context.Context, key string) (sigv4.Credentials, bool, error) {
	c := testCredentials
	c.Who = rootIdentity(rootAccount)
	return c, key == c.AccessKey, nil
}

// request returns an unsigned request. pairs holds alternating header names and values.
func (ts *testServer) request(method, target, body string, pairs ...string) *http.Request {
	ts.t.Helper()
	r, err := http.NewRequest(method, ts.http.URL+target, strings.NewReader(body))
	if err != nil {
		ts.t.Fatal(err)
	}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i] == "Host" {
			r.Host = pairs[i+1]
			continue
		}
		r.Header.Add(pairs[i], pairs[i+1])
	}
	return r
}

// reply is a response whose body has been read.
type reply struct {
	*http.Response
	body string
	err  error // error from reading the body
}

// code returns the S3 error code of the response.
func (r reply) code() string {
	var e struct{ Code string }
	_ = xml.Unmarshal([]byte(r.body), &e)
	return e.Code
}

func (r reply) message() string {
	var e struct{ Message string }
	_ = xml.Unmarshal([]byte(r.body), &e)
	return e.Message
}

func (ts *testServer) send(r *http.Request) reply {
	ts.t.Helper()
	resp, err := ts.http.Client().Do(r)
	if err != nil {
		ts.t.Fatalf("%s %s: %v", r.Method, r.URL, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return reply{resp, string(body), err}
}

// do signs a request with testCredentials and sends it.
func (ts *testServer) do(method, target, body string, pairs ...string) reply {
	ts.t.Helper()
	r := ts.request(method, target, body, pairs...)
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	return ts.send(r)
}

// wantStatus fails the test unless r has the given status.
func (ts *testServer) wantStatus(status int, r reply) reply {
	ts.t.Helper()
	if r.StatusCode != status {
		ts.t.Fatalf("%s %s: got %d, want %d: %s", r.Request.Method, r.Request.URL.RequestURI(), r.StatusCode, status, r.body)
	}
	return r
}

// wantError fails the test unless r has the given status and error code.
func (ts *testServer) wantError(status int, code string, r reply) reply {
	ts.t.Helper()
	ts.wantStatus(status, r)
	if got := r.code(); got != code {
		ts.t.Fatalf("%s %s: got code %q, want %q: %s", r.Request.Method, r.Request.URL.RequestURI(), got, code, r.body)
	}
	return r
}

// createDocsBucket creates the bucket "docs" with one object per key. Each object contains its own
// key.
func (ts *testServer) createDocsBucket(keys ...string) *testServer {
	ts.t.Helper()
	ts.wantStatus(200, ts.do("PUT", "/docs", ""))
	for _, k := range keys {
		ts.wantStatus(200, ts.do("PUT", "/docs/"+escapePath(k), k))
	}
	return ts
}

// escapePath percent-encodes a key as an SDK does.
func escapePath(key string) string {
	return strings.ReplaceAll(url.PathEscape(key), "%2F", "/")
}

func (ts *testServer) resetCalls() {
	ts.engine.mu.Lock()
	defer ts.engine.mu.Unlock()
	ts.engine.calls = nil
}

// engineCalls returns the engine methods that were called, except HeadBucket, which authorization
// uses.
func (ts *testServer) engineCalls() []string {
	ts.engine.mu.Lock()
	defer ts.engine.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(ts.engine.calls), func(c string) bool { return c == "HeadBucket" })
}
