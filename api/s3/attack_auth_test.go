package s3

import (
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/sigv4test"
	"holdfast/internal/testsupport/slowtest"
)

// makePublic grants everyone full access to the bucket "docs", so that a request wrongly treated as
// anonymous would succeed.
func (ts *testServer) makePublic() *testServer {
	ts.t.Helper()
	ts.wantStatus(204, ts.do("PUT", "/docs?policy", docsBucketPolicy("Allow", anyPrincipal, allS3Actions)))
	return ts
}

// signHash signs r with an Authorization header that covers the SHA-256 of the body.
func signHash(r *http.Request, body string) {
	sum := sha256.Sum256([]byte(body))
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, hex.EncodeToString(sum[:]))
}

// chunkedSigner returns a function that encodes a body as aws-chunked and signs the request.
func chunkedSigner(payload string, query bool) func(*http.Request, string) {
	return func(r *http.Request, body string) {
		r.Header.Set("X-Amz-Decoded-Content-Length", strconv.Itoa(len(body)))
		var trailers map[string]string
		if payload != sigv4.StreamingPayload {
			r.Header.Set("X-Amz-Trailer", "x-amz-checksum-crc32")
			sum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(body)))
			trailers = map[string]string{"x-amz-checksum-crc32": base64.StdEncoding.EncodeToString(sum)}
		}
		var chain *sigv4test.Chain
		if query {
			r.Header.Set("X-Amz-Content-Sha256", payload)
			r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime, time.Minute)
		} else if sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, payload); payload != sigv4.StreamingUnsigned {
			chain = sigv4test.NewChain(r, testCredentials.SecretKey)
		}
		wire := sigv4test.EncodeChunks(body, chain, 64<<10, trailers)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(wire)), int64(len(wire))
	}
}

// signers holds every way to sign a request that has a body.
var signers = map[string]func(r *http.Request, body string){
	"header, unsigned":            func(r *http.Request, _ string) { signHeader(testCredentials)(r) },
	"header, hash":                signHash,
	"header, signed chunks":       chunkedSigner(sigv4.StreamingPayload, false),
	"header, signed trailer":      chunkedSigner(sigv4.StreamingTrailer, false),
	"header, unsigned trailer":    chunkedSigner(sigv4.StreamingUnsigned, false),
	"presigned, unsigned trailer": chunkedSigner(sigv4.StreamingUnsigned, true),
	"presigned, unsigned": func(r *http.Request, _ string) {
		r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime, time.Minute)
	},
	"presigned, hash": func(r *http.Request, body string) {
		sum := sha256.Sum256([]byte(body))
		r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
		r.URL = sigv4.Presign(r, testCredentials, "us-east-1", "s3", testTime, time.Minute)
	},
}

// flipSignature changes one digit of the signature in the header or the query.
func flipSignature(r *http.Request) {
	if v := r.Header.Get("Authorization"); v != "" {
		r.Header.Set("Authorization", flipHexDigit(v, len(v)-1-int(testTime.Unix()%64)))
		return
	}
	r.URL.RawQuery = flipHexDigit(r.URL.RawQuery, strings.Index(r.URL.RawQuery, "X-Amz-Signature=")+len("X-Amz-Signature="))
}

// For every route and signing method, a signature with one wrong digit must yield 403 and store
// nothing, even in a public bucket.
func TestAttack_A1_BadSignatureRejectedOnAllRoutes(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	b := newTestServer(t).createDocsBucket("some/key", "source").makePublic()
	for name, sign := range signers {
		r := b.request("PUT", "/docs/proof", "a body")
		sign(r, "a body")
		if b.wantStatus(200, b.send(r)); string(b.engine.objects["docs/proof"].data) != "a body" {
			t.Fatalf("%s: stored %q", name, b.engine.objects["docs/proof"].data)
		}
		delete(b.engine.objects, "docs/proof")
	}
	b.resetCalls()
	for _, rt := range routes() {
		if rt.public {
			continue
		}
		target, header := sampleRequest(rt)
		for name, sign := range signers {
			r := b.request(rt.method, target, "a body")
			for k := range header {
				r.Header.Set(k, header.Get(k))
			}
			sign(r, "a body")
			flipSignature(r)
			if got := b.send(r); got.StatusCode != 403 {
				t.Errorf("%s by %s: got %d %s", rt.op, name, got.StatusCode, got.body)
			}
		}
	}
	if calls := b.engineCalls(); len(calls) > 0 {
		t.Errorf("the engine was called: %v", calls)
	}
}

// A request with malformed or unsupported credentials must be rejected, not treated as anonymous.
func TestAttack_A1_MalformedAuthIsNotAnonymous(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.PostSignatureV2 = true }).createDocsBucket("k").makePublic()
	b.wantStatus(200, b.doAs(nil, "GET", "/docs/k", ""))
	b.resetCalls()
	for _, v := range []string{"", " ", "AWS " + testCredentials.AccessKey + ":c2lnbmF0dXJl", "Basic cm9vdDpyb290", "Bearer eyJhbGciOiJub25lIn0.e30.", "AWS4-HMAC-SHA256",
		"AWS4-HMAC-SHA256 Credential=", "aws4-hmac-sha256 Credential=a/b/c/s3/aws4_request", "AWS4-ECDSA-P256-SHA256 Credential=a/b/s3/aws4_request", "Negotiate x"} {
		r := b.request("GET", "/docs/k", "", "Authorization", v)
		if got := b.send(r); got.StatusCode < 400 || got.body == "k" {
			t.Errorf("Authorization %q: got %d", v, got.StatusCode)
		}
	}
	for _, q := range []string{"AWSAccessKeyId=a&Signature=b&Expires=1", "X-Amz-Algorithm=AWS4-HMAC-SHA256", "X-Amz-Signature=0", "x-amz-signature=0", "X-Amz-Credential=a", "X-Amz-Security-Token=a"} {
		if got := b.doAs(nil, "GET", "/docs/k?"+q, ""); got.StatusCode < 400 || got.body == "k" {
			t.Errorf("query %s: got %d", q, got.StatusCode)
		}
	}
	f := newBrowserForm()
	f.unsigned = true
	f.set("policy", f.policy())
	f.set("x-amz-signature", flipHexDigit(signPolicy(f.policy()), 63))
	b.wantError(403, "SignatureDoesNotMatch", b.post(f))
	f = newBrowserForm()
	f.unsigned = true
	f.set("policy", f.policy())
	f.set("AWSAccessKeyId", testCredentials.AccessKey)
	h := hmac.New(sha1.New, []byte("another secret"))
	h.Write([]byte(f.policy()))
	f.set("signature", base64.StdEncoding.EncodeToString(h.Sum(nil)))
	b.wantError(403, "SignatureDoesNotMatch", b.post(f))
	if calls := b.engineCalls(); len(calls) > 0 {
		t.Errorf("the engine was called: %v", calls)
	}
}

// amzHeadersInSource returns all x-amz- header names that appear in the source code.
func amzHeadersInSource(t *testing.T) []string {
	t.Helper()
	known := map[string]bool{}
	for _, dir := range []string{".", "./*", "../../identity/sigv4", "../../bucket/*", "../../seal"} {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatal(dir, len(files), err)
		}
		for _, f := range files {
			text, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range regexp.MustCompile(`(?i)\bx-amz-[a-z0-9-]*[a-z0-9]`).FindAllString(string(text), -1) {
				known[http.CanonicalHeaderKey(name)] = true
			}
		}
	}
	names := make([]string, 0, len(known))
	for name := range known {
		names = append(names, name)
	}
	return names
}

// Every known x-amz- header must be rejected if it is unsigned, in any letter case.
func TestAttack_A2_AllKnownAmzHeadersMustBeSigned(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	b := newTestServer(t).createDocsBucket("k").makePublic()
	b.resetCalls()
	names := amzHeadersInSource(t)
	if len(names) < 80 {
		t.Fatalf("only %d names were found", len(names))
	}
	for _, name := range names {
		for _, method := range []string{"GET", "PUT"} {
			for _, how := range []string{"header, unsigned", "presigned, unsigned"} {
				for _, spelled := range []string{name, strings.ToUpper(name)} {
					r := b.request(method, "/docs/k", "")
					signers[how](r, "")
					if _, signed := r.Header[name]; signed {
						continue
					}
					r.Header[spelled] = []string{"1"}
					if got := b.send(r); got.StatusCode != 403 && got.StatusCode != 400 {
						t.Errorf("%s, %s by %s: got %d", spelled, method, how, got.StatusCode)
					}
				}
			}
		}
	}
	if calls := b.engineCalls(); len(calls) > 0 {
		t.Errorf("the engine was called: %v", calls)
	}
}

// An intermediary must not be able to alter a signed request by duplicating or splitting a header.
func TestAttack_A4_DuplicatedOrSplitHeadersRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k", "source,x").makePublic()
	b.resetCalls()
	for _, row := range [][2]string{{"X-Amz-Tagging", "class=secret,b=1"}, {"X-Amz-Copy-Source", "docs/source,x"}, {"X-Amz-Acl", "private,x"},
		{"X-Amz-Storage-Class", "STANDARD,x"}, {"X-Amz-Bypass-Governance-Retention", "true,x"}, {"X-Amz-Server-Side-Encryption", "AES256,x"},
		{"X-Amz-Grant-Read", `id="a",id="b"`}, {"X-Amz-Website-Redirect-Location", "/a,b"}, {"X-Amz-Metadata-Directive", "COPY,x"}} {
		r := b.request("PUT", "/docs/new", "x", row[0], row[1])
		signHeader(testCredentials)(r)
		r.Header[row[0]] = strings.Split(row[1], ",") // has the same canonical form
		if got := b.send(r); got.StatusCode < 400 {
			t.Errorf("%s in two: got %d", row[0], got.StatusCode)
		}
	}
	for _, name := range []string{"Authorization", "X-Amz-Date", "X-Amz-Content-Sha256", "X-Amz-Meta-A", "X-Amz-Tagging", "Content-Type", "Content-Md5"} {
		r := b.request("PUT", "/docs/new", "x", "X-Amz-Meta-A", "1", "X-Amz-Tagging", "a=1", "Content-Type", "a/b", "Content-Md5", md5Of("x"))
		signHeader(testCredentials)(r)
		r.Header[name] = append(r.Header[name], r.Header[name][0])
		if got := b.send(r); got.StatusCode != 400 && got.StatusCode != 403 {
			t.Errorf("%s twice: got %d", name, got.StatusCode)
		}
	}
	if calls := b.engineCalls(); len(calls) > 0 {
		t.Errorf("the engine was called: %v", calls)
	}
}
