package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

const (
	algHeader = "x-amz-server-side-encryption-customer-algorithm"
	keyHeader = "x-amz-server-side-encryption-customer-key"
	md5Header = "x-amz-server-side-encryption-customer-key-MD5"
)

func keyBase64(b byte) string { return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, 32)) }

func keyMD5(b byte) string {
	sum := md5.Sum(bytes.Repeat([]byte{b}, 32))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// ssecHeaders returns the three SSE-C headers for a key that consists of 32 copies of b.
func ssecHeaders(b byte) []string {
	return []string{algHeader, "AES256", keyHeader, keyBase64(b), md5Header, keyMD5(b)}
}

// sourceSSECHeaders is like ssecHeaders, but for the source of a copy.
func sourceSSECHeaders(b byte) []string {
	const p = "x-amz-copy-source-server-side-encryption-customer-"
	return []string{p + "algorithm", "AES256", p + "key", keyBase64(b), p + "key-MD5", keyMD5(b)}
}

const (
	wantBadAlgorithm    = "The Encryption request you specified is not valid. Supported value: AES256."
	wantNoAlgorithm     = "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm."
	wantNoKey           = "Requests specifying Server Side Encryption with Customer provided keys must provide an appropriate secret key."
	wantNoMD5           = "Requests specifying Server Side Encryption with Customer provided keys must provide the client calculated MD5 of the secret key."
	wantBadKey          = "The secret key was invalid for the specified algorithm."
	wantBadMD5          = "The calculated MD5 hash of the key did not match the hash that was provided."
	wantWrongKey        = "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key."
	wantKeyRequired     = "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object."
	wantNotApplicable   = "The encryption parameters are not applicable to this object."
	wantIncompatible    = "Server Side Encryption with Customer provided key is incompatible with the encryption method specified"
	wantPartKeyRequired = "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters."
	wantKeyMismatch     = "The provided encryption parameters did not match the ones used originally."
	wantInsecure        = "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection."
	wantSourcePrefix    = "x-amz-copy-source-server-side-encryption-customer-"
)

// This test covers each row of the SSE-C error table in the documentation, over TLS. HEAD returns
// the same status as GET, without a body.
func TestSSECErrorsMatchAWS(t *testing.T) {
	b := newTestServer(t).createDocsBucket("plain")
	b.wantStatus(200, b.do("PUT", "/docs/sealed", "secret", ssecHeaders('k')...))
	b.wantStatus(200, b.do("PUT", "/docs/empty", "", ssecHeaders('k')...))
	b.wantStatus(200, b.do("POST", "/docs/up?uploads", "", ssecHeaders('k')...))
	b.wantStatus(200, b.do("POST", "/docs/bare?uploads", ""))
	up := "/docs/up?partNumber=1&uploadId=" + fmt.Sprintf("%032x", 1)
	bare := "/docs/bare?partNumber=1&uploadId=" + fmt.Sprintf("%032x", 2)
	pairs := func(p ...string) []string { return p }
	source := func(p ...string) []string { return append(p, "x-amz-copy-source", "/docs/sealed") }
	short := base64.StdEncoding.EncodeToString([]byte("too short"))
	with := func(p []string, more ...string) []string { return append(append([]string{}, p...), more...) }

	for _, row := range []struct {
		name, method, target string
		headers              []string
		status               int
		code, message        string
	}{
		{"algorithm not AES256", "PUT", "/docs/k", pairs(algHeader, "AES128", keyHeader, keyBase64('k'), md5Header, keyMD5('k')), 400, "InvalidEncryptionAlgorithmError", wantBadAlgorithm},
		{"algorithm in lower case", "PUT", "/docs/k", pairs(algHeader, "aes256", keyHeader, keyBase64('k'), md5Header, keyMD5('k')), 400, "InvalidEncryptionAlgorithmError", wantBadAlgorithm},
		{"algorithm missing", "PUT", "/docs/k", pairs(keyHeader, keyBase64('k'), md5Header, keyMD5('k')), 400, "InvalidArgument", wantNoAlgorithm},
		{"algorithm empty", "PUT", "/docs/k", pairs(algHeader, "", keyHeader, keyBase64('k'), md5Header, keyMD5('k')), 400, "InvalidArgument", wantNoAlgorithm},
		{"key missing", "PUT", "/docs/k", pairs(algHeader, "AES256", md5Header, keyMD5('k')), 400, "InvalidArgument", wantNoKey},
		{"MD5 missing", "PUT", "/docs/k", pairs(algHeader, "AES256", keyHeader, keyBase64('k')), 400, "InvalidArgument", wantNoMD5},
		{"only the algorithm", "GET", "/docs/plain", pairs(algHeader, "AES256"), 400, "InvalidArgument", wantNoKey},
		{"only the MD5", "GET", "/docs/sealed", pairs(md5Header, keyMD5('k')), 400, "InvalidArgument", wantNoAlgorithm},
		{"key sent as text", "PUT", "/docs/k", pairs(algHeader, "AES256", keyHeader, base64.StdEncoding.EncodeToString([]byte(keyBase64('k')+"\n")), md5Header, keyMD5('k')), 400, "InvalidArgument",
			wantBadKey + " It is the base64 text of a key: decode it, and send the 32 bytes."},
		{"key not base64", "PUT", "/docs/k", pairs(algHeader, "AES256", keyHeader, strings.Repeat("*", 44), md5Header, keyMD5('k')), 400, "InvalidArgument", wantBadKey},
		{"key not 32 bytes", "PUT", "/docs/k", pairs(algHeader, "AES256", keyHeader, short, md5Header, keyMD5('k')), 400, "InvalidArgument", wantBadKey},
		{"MD5 of another key", "PUT", "/docs/k", pairs(algHeader, "AES256", keyHeader, keyBase64('k'), md5Header, keyMD5('x')), 400, "InvalidArgument", wantBadMD5},
		{"a header given twice", "PUT", "/docs/k", with(ssecHeaders('k'), algHeader, "AES256"), 400, "InvalidArgument", "The request has more than one X-Amz-Server-Side-Encryption-Customer-Algorithm header."},

		{"wrong key on GET", "GET", "/docs/sealed", ssecHeaders('x'), 403, "AccessDenied", wantWrongKey},
		{"wrong key on an empty object", "GET", "/docs/empty", ssecHeaders('x'), 403, "AccessDenied", wantWrongKey},
		{"wrong key on HEAD", "HEAD", "/docs/sealed", ssecHeaders('x'), 403, "", ""},
		{"wrong key on the attributes", "GET", "/docs/sealed?attributes", with(ssecHeaders('x'), "x-amz-object-attributes", "ETag"), 403, "AccessDenied", wantWrongKey},
		{"wrong key on a copy's source", "PUT", "/docs/k", source(sourceSSECHeaders('x')...), 403, "AccessDenied", wantWrongKey},
		{"wrong key on a part copy's source", "PUT", bare, source(sourceSSECHeaders('x')...), 403, "AccessDenied", wantWrongKey},

		{"no headers on GET", "GET", "/docs/sealed", nil, 400, "InvalidRequest", wantKeyRequired},
		{"no headers on an empty object", "GET", "/docs/empty", nil, 400, "InvalidRequest", wantKeyRequired},
		{"no headers on HEAD", "HEAD", "/docs/sealed", nil, 400, "", ""},
		{"no headers on the attributes", "GET", "/docs/sealed?attributes", pairs("x-amz-object-attributes", "ETag"), 400, "InvalidRequest", wantKeyRequired},
		{"no headers on a copy's source", "PUT", "/docs/k", source(), 400, "InvalidRequest", wantKeyRequired},
		{"destination's headers do not open the source", "PUT", "/docs/k", source(ssecHeaders('k')...), 400, "InvalidRequest", wantKeyRequired},

		{"headers on a plain GET", "GET", "/docs/plain", ssecHeaders('k'), 400, "InvalidRequest", wantNotApplicable},
		{"headers on a plain HEAD", "HEAD", "/docs/plain", ssecHeaders('k'), 400, "", ""},
		{"headers on a plain source", "PUT", "/docs/k", with(sourceSSECHeaders('k'), "x-amz-copy-source", "docs/plain"), 400, "InvalidRequest", wantNotApplicable},

		{"with SSE-S3", "PUT", "/docs/k", with(ssecHeaders('k'), "x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument", wantIncompatible},
		{"with SSE-KMS", "PUT", "/docs/k", with(ssecHeaders('k'), "x-amz-server-side-encryption", "aws:kms"), 400, "InvalidArgument", wantIncompatible},
		{"with a KMS key", "PUT", "/docs/k", with(ssecHeaders('k'), "x-amz-server-side-encryption-aws-kms-key-id", "k"), 400, "InvalidArgument", wantIncompatible},
		{"with SSE-S3 on a copy", "PUT", "/docs/k", with(source(ssecHeaders('k')...), "x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument", wantIncompatible},
		{"with SSE-S3 on an upload", "POST", "/docs/k?uploads", with(ssecHeaders('k'), "x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument", wantIncompatible},
		{"with SSE-S3 on a part", "PUT", up, with(ssecHeaders('k'), "x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument", wantIncompatible},
		{"with SSE-S3 on GET", "GET", "/docs/sealed", with(ssecHeaders('k'), "x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument", wantIncompatible},

		{"part without headers", "PUT", up, nil, 400, "InvalidRequest", wantPartKeyRequired},
		{"part with headers, upload without", "PUT", bare, ssecHeaders('k'), 400, "InvalidRequest", wantPartKeyRequired},
		{"part with another key", "PUT", up, ssecHeaders('x'), 400, "InvalidRequest", wantKeyMismatch},
		{"copied part without headers", "PUT", up, source(sourceSSECHeaders('k')...), 400, "InvalidRequest", wantPartKeyRequired},
		{"copied part with another key", "PUT", up, source(with(sourceSSECHeaders('k'), ssecHeaders('x')...)...), 400, "InvalidRequest", wantKeyMismatch},

		{"misspelled algorithm", "PUT", "/docs/k", source("x-amz-copy-source-server-side-encryption-algorithm", "AES256"), 400, "InvalidArgument", wantSourcePrefix + "algorithm"},
		{"misspelled key", "PUT", "/docs/k", source("x-amz-copy-source-server-side-encryption-key", keyBase64('k')), 400, "InvalidArgument", wantSourcePrefix + "key"},
		{"misspelled MD5", "PUT", up, source("x-amz-copy-source-server-side-encryption-key-MD5", keyMD5('k')), 400, "InvalidArgument", wantSourcePrefix + "key-md5"},
	} {
		t.Run(row.name, func(t *testing.T) {
			got := b.do(row.method, row.target, bodyUnlessCopy(row.headers), row.headers...)
			if row.method == "HEAD" {
				if got.StatusCode != row.status || got.body != "" {
					t.Fatalf("got %d with %q, want %d without a body", got.StatusCode, got.body, row.status)
				}
				return
			}
			if got.StatusCode != row.status || got.code() != row.code || !strings.HasSuffix(got.message(), row.message) {
				t.Fatalf("got %d %s %q\nwant %d %s %q", got.StatusCode, got.code(), got.message(), row.status, row.code, row.message)
			}
			for _, k := range []byte("kx") {
				if strings.Contains(got.body+fmt.Sprint(got.Header), keyBase64(k)) {
					t.Error("the answer holds a key")
				}
			}
		})
	}
	if _, stored := b.engine.objects["docs/k"]; stored {
		t.Error("a refused request stored an object")
	}
}

// When the engine reports that SSE-C is blocked, the error message explains the block.
func TestSSECBlockedErrorMessage(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	b.engine.fail["Put"] = kind.New(kind.SSECBlocked, "blocked")
	got := b.wantError(403, "AccessDenied", b.do("PUT", "/docs/k", "x", ssecHeaders('k')...))
	if !strings.Contains(got.message(), "blocks uploads with Server Side Encryption with Customer provided keys (SSE-C)") {
		t.Errorf("message %q", got.message())
	}
}

// sendTo sends a signed request to s instead of the default listener.
func (ts *testServer) sendTo(s *httptest.Server, method, target, body string, pairs ...string) reply {
	ts.t.Helper()
	old := ts.http
	ts.http = s
	defer func() { ts.http = old }()
	return ts.do(method, target, body, pairs...)
}

func TestSSECRequiresTLSOrTrustedProxy(t *testing.T) {
	key := func(more ...string) []string { return append(ssecHeaders('k'), more...) }
	for _, row := range []struct {
		name    string
		proxies []netip.Prefix
		headers []string
		status  int
	}{
		{"plain", nil, key(), 400},
		{"plain that says https", nil, key("X-Forwarded-Proto", "https"), 400},
		{"another proxy than the trusted", []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, key("X-Forwarded-Proto", "https"), 400},
		{"trusted proxy that says nothing", []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, key(), 400},
		{"trusted proxy that says http", []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, key("X-Forwarded-Proto", "http"), 400},
		{"trusted proxy and two voices", []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, key("X-Forwarded-Proto", "https", "X-Forwarded-Proto", "http"), 400},
		{"trusted proxy that says https", []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, key("X-Forwarded-Proto", "https"), 200},
	} {
		t.Run(row.name, func(t *testing.T) {
			b := newTestServer(t, func(c *Config) { c.TrustedProxies = row.proxies }).createDocsBucket()
			plainHTTP := httptest.NewServer(b.server)
			defer plainHTTP.Close()
			got := b.wantStatus(row.status, b.sendTo(plainHTTP, "PUT", "/docs/k", "x", row.headers...))
			if row.status == 400 && (got.code() != "InvalidRequest" || got.message() != wantInsecure) {
				t.Errorf("got %s", got.body)
			}
		})
	}
}

// Every operation rejects an SSE-C key over plain HTTP before it calls the engine, even if it would
// not use the key.
func TestAllOperationsRejectSSECOverHTTP(t *testing.T) {
	b := newTestServer(t).createDocsBucket("some/key")
	b.resetCalls()
	plainHTTP := httptest.NewServer(b.server)
	defer plainHTTP.Close()
	for _, rt := range routes() {
		if rt.run == nil || rt.public {
			continue
		}
		target, header := sampleRequest(rt)
		for _, set := range [][]string{ssecHeaders('k'), sourceSSECHeaders('k'), {md5Header, keyMD5('k')}} {
			for k := range header {
				set = append(set, k, header.Get(k))
			}
			got := b.wantStatus(400, b.sendTo(plainHTTP, rt.method, target, "", set...))
			if rt.method != "HEAD" && got.message() != wantInsecure {
				t.Errorf("%s: %s", rt.op, got.body)
			}
		}
	}
	if len(b.engineCalls()) > 0 {
		t.Errorf("the engine was called: %v", b.engineCalls())
	}
}

func TestSSECResponsesEchoOnlyAlgorithmAndMD5(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	id := fmt.Sprintf("%032x", 1)
	b.wantStatus(200, b.do("PUT", "/docs/src", "bytes", ssecHeaders('k')...))
	both := func(p ...string) []string {
		return append(append(p, sourceSSECHeaders('k')...), "x-amz-copy-source", "/docs/src")
	}
	for _, row := range []struct {
		method, target string
		headers        []string
		key            byte
	}{
		{"PUT", "/docs/a", ssecHeaders('k'), 'k'},
		{"GET", "/docs/a", ssecHeaders('k'), 'k'},
		{"HEAD", "/docs/a", ssecHeaders('k'), 'k'},
		{"POST", "/docs/up?uploads", ssecHeaders('k'), 'k'},
		{"PUT", "/docs/up?partNumber=1&uploadId=" + id, ssecHeaders('k'), 'k'},
		{"PUT", "/docs/up?partNumber=2&uploadId=" + id, both(ssecHeaders('k')...), 'k'},
		{"PUT", "/docs/copy", both(ssecHeaders('n')...), 'n'},
		{"PUT", "/docs/src", both(ssecHeaders('n')...), 'n'}, // rotation
	} {
		got := b.wantStatus(200, b.do(row.method, row.target, bodyUnlessCopy(row.headers), row.headers...))
		if a, m := got.Header.Get(algHeader), got.Header.Get(md5Header); a != "AES256" || m != keyMD5(row.key) {
			t.Errorf("%s %s: algorithm %q, MD5 %q", row.method, row.target, a, m)
		}
		if all := got.body + fmt.Sprint(got.Header); strings.Contains(all, keyBase64(row.key)) || got.Header.Get(keyHeader) != "" {
			t.Errorf("%s %s: the answer holds the key", row.method, row.target)
		}
	}
	if o := b.engine.objects["docs/src"]; o.customer != keyMD5('n') {
		t.Error("the rotation did not take the new key")
	}
	got := b.wantStatus(200, b.do("PUT", "/docs/plain", "x"))
	if got.Header.Get(algHeader) != "" {
		t.Error("a plain answer has SSE-C headers")
	}
}

// A21: keys are zeroed after the request and never appear in the log, even after a panic.
func TestAttack_A21_KeysAreZeroedAndNotLogged(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	b.wantStatus(200, b.do("PUT", "/docs/k", "x", ssecHeaders('k')...))
	b.wantStatus(200, b.do("GET", "/docs/k", "", ssecHeaders('k')...))
	b.wantStatus(403, b.do("GET", "/docs/k", "", ssecHeaders('w')...))
	b.wantStatus(200, b.do("PUT", "/docs/k", "", append(append(ssecHeaders('n'), sourceSSECHeaders('k')...), "x-amz-copy-source", "docs/k")...))
	b.engine.panics = true
	b.wantStatus(500, b.do("GET", "/docs/k", "", ssecHeaders('p')...))
	if len(b.engine.keys) < 5 {
		t.Fatalf("only %d keys seen", len(b.engine.keys))
	}
	for i, k := range b.engine.keys {
		if k.MD5() != "" {
			t.Errorf("key %d of %d is not zeroed", i, len(b.engine.keys))
		}
	}
	log := b.log.String()
	for _, k := range []byte("kwnp") {
		if strings.Contains(log, keyBase64(k)) || strings.Contains(log, strings.Repeat(string(k), 8)) {
			t.Errorf("the log holds key %c", k)
		}
	}
	if !strings.Contains(log, "planted") {
		t.Error("the panic was not logged, so the test proves nothing")
	}
}

func TestSSECKeyRemovedFromRequest(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	r := httptest.NewRequest("PUT", "https://"+b.http.Listener.Addr().String()+"/docs/k", nil)
	pairs := append(ssecHeaders('k'), sourceSSECHeaders('s')...)
	for i := 0; i < len(pairs); i += 2 {
		r.Header.Set(pairs[i], pairs[i+1])
	}
	r.Header.Set("X-Amz-Copy-Source", "docs/k")
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	w := httptest.NewRecorder()
	b.server.ServeHTTP(w, r)
	if len(b.engine.lastCopy.Bucket) == 0 {
		t.Fatalf("no copy: %d %s", w.Code, w.Body)
	}
	if all := fmt.Sprint(r.Header); strings.Contains(all, keyBase64('k')) || strings.Contains(all, keyBase64('s')) {
		t.Error("a key is still in the request")
	}
}

func TestInvalidSSEHeadersRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	b.resetCalls()
	for _, row := range []struct {
		method, target, header, value string
		status                        int
		code, says                    string
	}{
		{"PUT", "/docs/n", "x-amz-server-side-encryption", "aws:kms:dsse", 501, "NotImplemented", "aws:kms"},
		{"PUT", "/docs/n", "x-amz-server-side-encryption-aws-kms-key-id", "k", 400, "InvalidArgument", "aws:kms"},
		{"PUT", "/docs/n", "x-amz-server-side-encryption", "ROT13", 400, "InvalidArgument", "not supported"},
		{"PUT", "/docs/n", "x-amz-server-side-encryption", "", 400, "InvalidArgument", "not supported"},
		{"GET", "/docs/k", "x-amz-server-side-encryption", "AES256", 400, "InvalidArgument", "not supported for this operation"},
	} {
		got := b.wantError(row.status, row.code, b.do(row.method, row.target, "", row.header, row.value))
		if !strings.Contains(got.message(), row.says) {
			t.Errorf("%s: %s: %s", row.header, row.value, got.message())
		}
	}
	if slices.ContainsFunc(b.engineCalls(), func(name string) bool { return name != "HeadBucket" }) {
		t.Errorf("the engine was called: %v", b.engineCalls())
	}
}

// mc and minio-go repeat the SSE headers in every request of a multipart upload.
func TestMultipartIgnoresRepeatedSSEHeaders(t *testing.T) {
	b := newTestServer(t).createDocsBucket("src")
	sse := []string{"x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "mine", "x-amz-server-side-encryption-context", "e30=",
		"x-amz-server-side-encryption-bucket-key-enabled", "true"}
	b.wantStatus(200, b.do("POST", "/docs/k?uploads", ""))
	up := "uploadId=" + fmt.Sprintf("%032x", 1)
	etag := b.wantStatus(200, b.do("PUT", "/docs/k?partNumber=1&"+up, "data", sse...)).Header.Get("ETag")
	b.wantStatus(200, b.do("PUT", "/docs/k?partNumber=2&"+up, "", append([]string{"x-amz-copy-source", "docs/src"}, sse...)...))
	b.wantStatus(200, b.do("GET", "/docs/k?"+up, "", sse...))
	b.wantStatus(200, b.do("POST", "/docs/k?"+up, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>", sse...))
}

func TestBucketDefaultEncryption(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	put := func(status int, headers ...string) (seal.SSE, reply) {
		b.engine.lastPut = object.PutRequest{}
		got := b.wantStatus(status, b.do("PUT", "/docs/n", "", headers...))
		return b.engine.lastPut.SSE, got
	}
	set := func(doc string) {
		info := b.engine.buckets["docs"]
		info.Documents = map[string][]byte{"encryption": []byte(doc)}
		b.engine.buckets["docs"] = info
	}
	if sse, _ := put(200); sse.Method != 0 {
		t.Errorf("unexpectedly encrypted: %+v", sse)
	}
	if sse, got := put(200, "x-amz-server-side-encryption", "aws:kms"); sse.Method != seal.SSEKMS || sse.KeyID != "aws/s3" ||
		!strings.HasSuffix(got.Header.Get("x-amz-server-side-encryption-aws-kms-key-id"), ":key/aws/s3") {
		t.Errorf("%+v, answer %v", sse, got.Header)
	}
	set(`<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>mine</KMSMasterKeyID></ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled></Rule></ServerSideEncryptionConfiguration>`)
	if sse, _ := put(200); sse.Method != seal.SSEKMS || sse.KeyID != "mine" || !sse.BucketKey {
		t.Errorf("the bucket's default: %+v", sse)
	}
	if sse, _ := put(200, "x-amz-server-side-encryption", "AES256"); sse.Method != seal.SSES3 {
		t.Errorf("request header did not override the default: %+v", sse)
	}
	if sse, _ := put(200, ssecHeaders('c')...); sse.Method != 0 || b.engine.lastPut.Customer == nil {
		t.Errorf("SSE-C does not win: %+v", sse)
	}
	set(`<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>`)
	put(403, ssecHeaders('c')...)
	set(`<broken`)
	put(500)
}

// bodyUnlessCopy returns a request body, which is empty if the headers specify a copy source.
func bodyUnlessCopy(headers []string) string {
	if slices.Contains(headers, "x-amz-copy-source") {
		return ""
	}
	return "data"
}
