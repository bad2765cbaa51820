package s3

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

func TestErrorResponseFormat(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	got := b.wantError(404, "NoSuchKey", b.do("GET", "/docs/a%26b%3Cc", ""))
	id := got.Header.Get("x-amz-request-id")
	want := xmlio.Header + "<Error><Code>NoSuchKey</Code><Message>The specified key does not exist.</Message><Key>a&amp;b&lt;c</Key><Resource>/docs/a&amp;b&lt;c</Resource><RequestId>" +
		id + "</RequestId><HostId>holdfast</HostId></Error>"
	if got.body != want || got.Header.Get("Content-Type") != "application/xml" || got.Header.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("got %v\n%s\nwant\n%s", got.Header, got.body, want)
	}
	b.engine.fail["Get"] = kind.New(kind.Unavailable, "no leader")
	busy := b.wantError(503, "SlowDown", b.do("GET", "/docs/k", ""))
	if busy.Header.Get("Retry-After") != "1" {
		t.Error("no Retry-After")
	}
	if busy.Header.Get("x-amz-request-id") == id {
		t.Error("two requests with one ID")
	}
}

// Requests are logged at debug level. Server-side failures are logged at error level with their
// cause and advice, but client errors are not.
func TestFailureLogIncludesCauseAndAdvice(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	b.do("GET", "/docs/none", "")
	if log := b.log.String(); strings.Contains(log, "level=ERROR") || !strings.Contains(log, "operation=GetObject status=404 bucket=docs object=none") {
		t.Errorf("log: %s", log)
	}
	b.do("GET", "/docs?policy", "")
	if strings.Contains(b.log.String(), "level=ERROR") {
		t.Error("a 501 response was logged at error level")
	}
	for k, says := range map[kind.Kind]string{kind.Unavailable: "/-/ready", kind.Timeout: "slow drive", kind.Full: "add a drive", kind.Importing: "import switch", kind.Corrupt: "check the drives", kind.Unknown: "report this line"} {
		b.engine.fail["Put"] = kind.New(k, "cause number %d", k)
		if got := b.do("PUT", "/docs/n", "x"); strings.Contains(got.body, "<Reason>Importing</Reason>") != (k == kind.Importing) {
			t.Errorf("kind %d: %s", k, got.body)
		}
		log := b.log.String()
		line := log[strings.LastIndex(strings.TrimSpace(log), "\n")+1:]
		if !strings.Contains(line, "level=ERROR") || !strings.Contains(line, says) || !strings.Contains(line, fmt.Sprintf("cause number %d", k)) {
			t.Errorf("kind %d: %s", k, line)
		}
	}
}

func TestRequestsAreCounted(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	b.do("PUT", "/docs/k", "12345")
	if o := b.metrics.last(); o != (observation{"PutObject", 200, 5, 0}) {
		t.Errorf("counted %+v", o)
	}
	b.do("GET", "/docs/k", "", "Range", "bytes=0-2")
	if o := b.metrics.last(); o != (observation{"GetObject", 206, 0, 3}) {
		t.Errorf("counted %+v", o)
	}
	b.do("PATCH", "/docs/k", "")
	if o := b.metrics.last(); o.op != "Unknown" || o.code != 405 {
		t.Errorf("counted %+v", o)
	}
	b.send(b.request("GET", "/docs/%ff", ""))
	if o := b.metrics.last(); o.op != "Unknown" || o.code != 400 {
		t.Errorf("counted %+v", o)
	}
}

func TestPreflightDeniedWithoutRules(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	b.resetCalls()
	got := b.wantError(403, "AccessForbidden", b.send(b.request("OPTIONS", "/docs/k", "", "Origin", "https://evil.example", "Access-Control-Request-Method", "PUT")))
	if got.Header.Get("Access-Control-Allow-Origin") != "" || len(b.engineCalls()) > 0 {
		t.Errorf("answer %v, calls %v", got.Header, b.engineCalls())
	}
}

func TestConfigValidation(t *testing.T) {
	good := Config{Engine: newFakeEngine(), Credentials: lookupTestCredentials, Directory: testAccounts{}}
	if s, err := New(good); err != nil || s.cfg.Region != "us-east-1" || s.cfg.idleTimeout <= 0 {
		t.Errorf("%v", err)
	}
	for _, bad := range []Config{{}, {Engine: newFakeEngine()}, {Credentials: lookupTestCredentials}, {Engine: newFakeEngine(), Credentials: lookupTestCredentials, Domains: []string{"host:9000"}}, {Engine: newFakeEngine(), Credentials: lookupTestCredentials, Domains: []string{""}}} {
		if _, err := New(bad); err == nil {
			t.Errorf("invalid config %+v was accepted", bad)
		}
	}
}

// *object.Engine must implement Engine.
var _ Engine = (*object.Engine)(nil)
