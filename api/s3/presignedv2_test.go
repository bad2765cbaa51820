package s3

import (
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // Signature Version 2 has no other hash
	"encoding/base64"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/identity/sigv4"
)

func withV2(c *Config) { c.PresignSignatureV2, c.Domains = true, []string{"s3.test"} }

// sendV2 presigns r with Signature Version 2, valid for one minute, and sends it. signed is the
// part of the string to sign that follows the expiry time.
func (ts *testServer) sendV2(r *http.Request, signed string) reply {
	ts.t.Helper()
	expires := strconv.FormatInt(testTime.Add(time.Minute).Unix(), 10)
	h := hmac.New(sha1.New, []byte(testCredentials.SecretKey))
	h.Write([]byte(r.Method + "\n\n" + r.Header.Get("Content-Type") + "\n" + expires + "\n" + signed))
	r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&AWSAccessKeyId="+testCredentials.AccessKey+"&Expires="+expires+
		"&Signature="+url.QueryEscape(base64.StdEncoding.EncodeToString(h.Sum(nil))), "&")
	return ts.send(r)
}

func TestPresignedV2URLsWork(t *testing.T) {
	b := newTestServer(t, withV2).createDocsBucket("k", "a b")
	if got := b.wantStatus(200, b.sendV2(b.request("GET", "/docs/a%20b", ""), "/docs/a%20b")); got.body != "a b" {
		t.Errorf("read %q", got.body)
	}
	got := b.wantStatus(200, b.sendV2(b.request("GET", "/k?response-content-type=text/css", "", "Host", "docs.s3.test"), "/docs/k?response-content-type=text/css"))
	if got.body != "k" || got.Header.Get("Content-Type") != "text/css" {
		t.Errorf("read %q as %q", got.body, got.Header.Get("Content-Type"))
	}
	b.wantStatus(200, b.sendV2(b.request("PUT", "/docs/new?x-amz-meta-colour=blue", "x"), "x-amz-meta-colour:blue\n/docs/new"))
	if m := b.engine.lastPut.Metadata; m["colour"] != "blue" {
		t.Errorf("metadata %v", m)
	}
	b.wantStatus(200, b.sendV2(b.request("PUT", "/docs/copy?x-amz-copy-source=docs/k", ""), "x-amz-copy-source:docs/k\n/docs/copy"))
	if got := b.do("GET", "/docs/copy", ""); got.body != "k" {
		t.Errorf("the copy holds %q", got.body)
	}
	b.wantError(404, "NoSuchTagSet", b.sendV2(b.request("GET", "/docs?tagging&x-id=1", ""), "/docs/?tagging"))
}

// All parameters that select an operation are signed, so that a URL cannot be used for another
// operation.
func TestPresignedV2SignsSubresources(t *testing.T) {
	b := newTestServer(t, withV2).createDocsBucket("k")
	for _, rt := range routes() {
		name, value, _ := strings.Cut(rt.query, "=")
		if name == "" || name == "list-type" || rt.public || rt.form { // list-type changes only the response format
			continue
		}
		target := map[level]string{levelBucket: "/docs", levelObject: "/docs/k"}[rt.level]
		got := b.sendV2(b.request(rt.method, target+"?"+name+"="+value, ""), target)
		if got.StatusCode != 403 {
			t.Errorf("%s (%s ?%s) by a URL for another operation: %d", rt.op, rt.method, rt.query, got.StatusCode)
		}
	}
	b.wantError(403, "SignatureDoesNotMatch", b.sendV2(b.request("GET", "/docs/k?versionId=null", ""), "/docs/k"))
	b.wantError(403, "SignatureDoesNotMatch", b.sendV2(b.request("PUT", "/docs/new", "", "x-amz-copy-source", "docs/k"), "/docs/new"))
	b.wantError(403, "SignatureDoesNotMatch", b.sendV2(b.request("PUT", "/docs/new?x-amz-copy-source=docs/k", ""), "/docs/new"))
}

func TestPresignedV2URLsCanBeTurnedOff(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	got := b.wantError(400, "InvalidRequest", b.sendV2(b.request("GET", "/docs/k", ""), "/docs/k"))
	if !strings.Contains(got.message(), "--presign-signature-v2") {
		t.Errorf("the message does not name the flag: %s", got.message())
	}
	r := b.request("GET", "/docs/k", "")
	r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime, time.Minute)
	b.wantStatus(200, b.send(r))
}
