package s3

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/api/s3/bucketconfig"
	"holdfast/identity/sigv4"
	"holdfast/object"
)

// The cost of a cross-origin request does not grow with the number of rules, and new rules take
// effect immediately.
func TestCORSRulesAreParsedOnce(t *testing.T) {
	b := newTestServer(t)
	put := func(name string, rules int, origin string) {
		rule := func(of string) string {
			return "<CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>" + of + "</AllowedOrigin></CORSRule>"
		}
		doc := "<CORSConfiguration>" + rule(origin)
		for i := range rules - 1 {
			doc += rule(fmt.Sprintf("https://%d.example.org", i))
		}
		b.engine.buckets[name] = object.BucketInfo{Name: name, Owner: rootAccount.Canonical, Created: testTime,
			Documents: map[string][]byte{bucketconfig.SettingCORS: []byte(doc + "</CORSConfiguration>")}}
	}
	allowed := func(name string) string {
		r, w := httptest.NewRequest("GET", "https://127.0.0.1:9000/"+name+"/key", strings.NewReader("")), httptest.NewRecorder()
		r.Header.Set("Origin", "https://page.example.org")
		b.server.ServeHTTP(w, r)
		return w.Header().Get("Access-Control-Allow-Origin")
	}
	put("few", 1, "https://page.example.org")
	put("many", 100, "https://page.example.org")
	if allowed("few") == "" || allowed("many") == "" {
		t.Fatal("the rules were not applied")
	}
	few, many := testing.AllocsPerRun(50, func() { allowed("few") }), testing.AllocsPerRun(50, func() { allowed("many") })
	if many > few+20 {
		t.Errorf("%.0f allocations with one rule, %.0f with 100", few, many)
	}
	put("many", 100, "https://other.example.org")
	if got := allowed("many"); got != "" {
		t.Errorf("old rules still allow %s", got)
	}
}

const (
	testOrigin       = "https://app.example.org"
	headerAllowed    = "Access-Control-Allow-Origin"
	headerCredential = "Access-Control-Allow-Credentials"
)

func (ts *testServer) preflight(origin, method, target string) reply {
	return ts.send(ts.request("OPTIONS", target, "", "Origin", origin, headerRequestMethod, method, headerRequestHeaders, "content-type,x-custom"))
}

func TestServerWideOriginsApplyWithoutBucketRules(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.CORSOrigins = []string{testOrigin} }).createDocsBucket("k")
	for _, target := range []string{"/", "/docs", "/docs/k", "/missing/k"} {
		h := b.wantStatus(200, b.preflight(testOrigin, "GET", target)).Header
		if h.Get(headerAllowed) != testOrigin || h.Get(headerCredential) != "true" || h.Get("Access-Control-Allow-Headers") != "content-type, x-custom" {
			t.Errorf("preflight for %s: %v", target, h)
		}
		h = b.do("GET", target, "", "Origin", testOrigin).Header
		if h.Get(headerAllowed) != testOrigin || !strings.Contains(h.Get("Access-Control-Expose-Headers"), "ETag") {
			t.Errorf("GET %s: %v", target, h)
		}
		b.wantStatus(403, b.preflight("https://other.example.org", "GET", target))
		for _, header := range [][]string{nil, {"Origin", "https://other.example.org"}} {
			if h := b.do("GET", target, "", header...).Header; h.Get(headerAllowed) != "" || !strings.HasPrefix(h.Get("Vary"), "Origin") {
				t.Errorf("GET %s with %q: %v", target, header, h)
			}
		}
	}
	b.wantStatus(403, b.preflight(testOrigin, "POST", "/"))
	b.wantStatus(403, b.preflight(testOrigin, "GET", "/minio/admin/v3/info"))
	if h := b.do("GET", "/minio/admin/v3/info", "", "Origin", testOrigin).Header; h.Get(headerAllowed) != "" {
		t.Errorf("MinIO's admin API has CORS headers: %v", h)
	}

	const rules = "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>https://other.example.org</AllowedOrigin></CORSRule></CORSConfiguration>"
	b.wantStatus(200, b.do("PUT", "/docs?cors", rules, "Content-Md5", md5Of(rules)))
	b.wantStatus(403, b.preflight(testOrigin, "GET", "/docs/k"))
}

func TestWildcardOriginAllowsCookiesOnlyIfPresigned(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.CORSOrigins = []string{"*"} }).createDocsBucket("k")
	b.wantStatus(204, b.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, "s3:GetObject")))
	if h := b.wantStatus(200, b.doAs(nil, "GET", "/docs/k", "", "Origin", testOrigin)).Header; h.Get(headerAllowed) != "*" || h.Get(headerCredential) != "" {
		t.Errorf("anonymous GET: %v", h)
	}
	put := b.request("PUT", "/docs/k", "x", "Origin", testOrigin)
	put.URL = sigv4.Presign(put, testCredentials, "us-east-1", "s3", testTime, time.Minute)
	for _, got := range []reply{b.preflight(testOrigin, "PUT", put.URL.RequestURI()), b.send(put), b.preflight(testOrigin, "POST", "/docs")} {
		if h := b.wantStatus(200, got).Header; h.Get(headerAllowed) != testOrigin || h.Get(headerCredential) != "true" {
			t.Errorf("%s: %v", got.Request.Method, h)
		}
	}
	// The parameters alone do not turn an anonymous request into a presigned one.
	b.wantStatus(400, b.doAs(nil, "GET", "/docs/k?X-Amz-Algorithm=&X-Amz-Signature=", "", "Origin", testOrigin))
}
