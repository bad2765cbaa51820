package s3

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/identity/sigv4"
)

// A signature is valid only for its time, region, service, method, host and path.
func TestAttack_A4_SignatureCannotBeReused(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	at := func(d time.Duration) func(*http.Request) {
		return func(r *http.Request) {
			sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime.Add(d), sigv4.UnsignedPayload)
		}
	}
	scope := func(region, service string) func(*http.Request) {
		return func(r *http.Request) {
			sigv4.Sign(r, testCredentials, region, service, testTime, sigv4.UnsignedPayload)
		}
	}
	presigned := func(d, expires time.Duration) func(*http.Request) {
		return func(r *http.Request) {
			r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime.Add(d), expires)
		}
	}
	then := func(change func(*http.Request)) func(*http.Request) {
		return func(r *http.Request) { at(0)(r); change(r) }
	}
	b.resetCalls()
	for name, do := range map[string]func(*http.Request){
		"16 minutes ago":    at(-16 * time.Minute),
		"in 16 minutes":     at(16 * time.Minute),
		"expires at once":   presigned(0, 0),
		"expires before":    presigned(0, -time.Minute),
		"expires in 8 days": presigned(0, 8*24*time.Hour),
		"expired":           presigned(-time.Hour, 59*time.Minute),
		"not yet":           presigned(time.Hour, time.Hour),
		"another region":    scope("eu-west-1", "s3"),
		"another service":   scope("us-east-1", "sts"),
		"another method":    then(func(r *http.Request) { r.Method = "DELETE" }),
		"another key":       then(func(r *http.Request) { r.URL.Path = "/docs/other" }),
		"another bucket":    then(func(r *http.Request) { r.URL.Path = "/other/k" }),
		"another host":      then(func(r *http.Request) { r.Host = "s3.example.org" }),
		"another date header": then(func(r *http.Request) {
			r.Header.Set("X-Amz-Date", testTime.Add(time.Minute).Format("20060102T150405Z"))
		}),
	} {
		r := b.request("GET", "/docs/k", "")
		do(r)
		if got := b.send(r); got.StatusCode != 403 && got.StatusCode != 400 || strings.Contains(got.body, ">k<") {
			t.Errorf("%s: got %d %s", name, got.StatusCode, got.body)
		}
	}
	if calls := b.engineCalls(); len(calls) > 0 {
		t.Fatalf("the engine was asked %v", calls)
	}
}

// The copy source is decoded only once, so dot segments and double-encoded bytes remain part of the
// key.
func TestAttack_A6_CopySourceIsLiteral(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k", "../k", "a%2fb", "k?versionId=1")
	b.wantStatus(200, b.do("PUT", "/other", ""))
	for source, key := range map[string]string{
		"/docs/../k":              "../k",
		"docs/%2e%2e/k":           "../k",
		"docs/a%252fb":            "a%2fb",
		"docs/k%3FversionId%3D1":  "k?versionId=1",
		"/docs/k":                 "k",
		"other/../docs/k":         "",
		"other%2F..%2Fdocs%2Fk":   "",
		"../docs/k":               "",
		"docs%252Fk":              "",
		"docs/k%00":               "",
		"//docs/k":                "",
		"docs/%ff":                "",
		"docs/k?versionId=../../": "",
	} {
		delete(b.engine.objects, "docs/copy")
		r := b.do("PUT", "/docs/copy", "", "X-Amz-Copy-Source", source)
		o := b.engine.objects["docs/copy"]
		if key == "" {
			if r.StatusCode < 400 || o != nil {
				t.Errorf("%q: got %d, %v", source, r.StatusCode, o)
			}
			continue
		}
		if r.StatusCode != 200 || o == nil || string(o.data) != key {
			t.Errorf("%q: got %d %s, %v", source, r.StatusCode, r.body, o)
		}
	}
}

// Without a valid signature, a caller cannot determine whether an object or an access key exists.
func TestAttack_A16_BadSignatureRevealsNothing(t *testing.T) {
	b := newTestServer(t).createDocsBucket("there")
	etag := b.engine.objects["docs/there"].ETag
	var first string
	for _, key := range []string{"there", "nowhere"} {
		for _, bucket := range []string{"docs", "nobucket"} {
			for _, header := range []string{"If-Match", "If-None-Match", "If-Range"} {
				for _, access := range []string{testCredentials.AccessKey, "AKIANOBODY"} {
					r := b.request("GET", "/"+bucket+"/"+key, "", header, quoteETag(etag), "Range", "bytes=0-0")
					sigv4.Sign(r, sigv4.Credentials{AccessKey: access, SecretKey: "wrong"}, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
					got := b.send(r)
					seen := got.Status + got.code() + got.message() + got.Header.Get("ETag") + got.Header.Get("Last-Modified")
					if first == "" {
						first = seen
					}
					if got.StatusCode != 403 || seen != first {
						t.Fatalf("%s/%s %s %s: got %q, want %q", bucket, key, header, access, seen, first)
					}
				}
			}
		}
	}
}

func TestRecreateBucketFailsOutsideUSEast1(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.Region = "eu-west-1" })
	for _, want := range []int{200, 409} {
		r := b.request("PUT", "/docs", "")
		sigv4.Sign(r, testCredentials, "eu-west-1", "s3", testTime, sigv4.UnsignedPayload)
		b.wantStatus(want, b.send(r))
	}
}
