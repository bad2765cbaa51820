package s3

import (
	"context"
	"encoding/base64"
	"errors"
	"hash/crc32"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/sigv4test"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// drainEngine discards the data it receives, so that tests measure only the memory used by the API
// layer.
type drainEngine struct {
	*fakeEngine
	stored atomic.Int64
}

func (e *drainEngine) drain(body io.Reader, size int64, c *object.Checksum) error {
	sum := crc32.NewIEEE()
	switch n, err := io.Copy(sum, body); {
	case err != nil:
		return err
	case n != size:
		return errors.New("body length does not match the declared size")
	case c != nil && c.Want != nil:
		want, err := c.Want()
		if err != nil {
			return err
		}
		if want != base64.StdEncoding.EncodeToString(sum.Sum(nil)) {
			return kind.New(kind.BadDigest, "checksum mismatch")
		}
	}
	e.stored.Add(1)
	return nil
}

func (e *drainEngine) Put(_ context.Context, r object.PutRequest) (object.PutResult, error) {
	return object.PutResult{}, e.drain(r.Body, r.Size, r.Checksum)
}

func (e *drainEngine) PutPart(_ context.Context, r object.PartRequest) (object.PartInfo, error) {
	return object.PartInfo{}, e.drain(r.Body, r.Size, r.Checksum)
}

func newDrainingServer(t *testing.T) (*testServer, *drainEngine) {
	e := &drainEngine{fakeEngine: newFakeEngine()}
	b := newTestServer(t, func(c *Config) { c.Engine = e })
	b.engine = e.fakeEngine
	b.wantStatus(200, b.do("PUT", "/docs", ""))
	return b, e
}

// bytesAllocated returns the number of bytes that the process allocates while f runs.
func bytesAllocated(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// malformedBody describes an aws-chunked body that is inconsistent with its request.
type malformedBody struct {
	name    string
	decoded string              // x-amz-decoded-content-length; "" for the correct value, "none" to omit it
	unsized bool                // without Content-Length
	mutate  func(string) string // if set, modifies the encoded body
}

const chunkData, chunkTrailer = "the bytes of the body", "x-amz-checksum-crc32:"

// malformedBodies returns the test cases for a payload type.
func malformedBodies(payload string) []malformedBody {
	with := func(old, by string) func(string) string {
		return func(w string) string { return strings.Replace(w, old, by, 1) }
	}
	until := func(mark string) func(string) string {
		return func(w string) string { return w[:strings.Index(w, mark)] + "\r\n" }
	}
	size, n := strconv.FormatInt(int64(len(chunkData)), 16), len(chunkData)
	all := []malformedBody{
		{"a chunk larger than its data", "", false, with(size, "ff")},
		{"a chunk of 4 GiB", "", false, with(size, "100000000")},
		{"a chunk and a body of 4 GiB", "4294967296", true, with(size, "100000000")},
		{"a chunk beyond 64 bits", "", false, with(size, "ffffffffffffffffff")},
		{"a negative chunk", "", false, with(size, "-1")},
		{"a smaller chunk", "", false, with(size, "1")},
		{"nothing at all", "", false, func(string) string { return "" }},
		{"a plain body", "", false, func(string) string { return chunkData }},
		{"no last chunk", "", false, func(w string) string { return w[:strings.Index(w, chunkData)+n+2] }},
		{"a length of one more", strconv.Itoa(n + 1), false, nil},
		{"a length of one less", strconv.Itoa(n - 1), false, nil},
		{"a length of 5 TiB", "5497558138880", true, nil},
		{"a negative length", "-1", false, nil},
		{"a length beyond 64 bits", "99999999999999999999", false, nil},
		{"no length", "none", false, nil},
		{"no length, nor the connection's", "none", true, nil},
	}
	if payload != sigv4.StreamingUnsigned {
		all = append(all, malformedBody{"other data", "", false, with("the", "she")})
	}
	if payload == sigv4.StreamingPayload {
		return all
	}
	all = append(all, malformedBody{"another trailer", "", false, with(chunkTrailer, "x-amz-checksum-sha1:")}, malformedBody{"a wrong trailer", "", false, with(chunkTrailer, chunkTrailer+"AAAA")},
		malformedBody{"a trailer more", "", false, with(chunkTrailer, "x-amz-meta-a:1\r\n"+chunkTrailer)}, malformedBody{"no trailer", "", false, until(chunkTrailer)},
		malformedBody{"a trailer twice", "", false, func(w string) string {
			i := strings.Index(w, chunkTrailer)
			line, _, _ := strings.Cut(w[i:], "\r\n")
			return w[:i] + line + "\r\n" + w[i:]
		}})
	if payload == sigv4.StreamingTrailer {
		all = append(all, malformedBody{"an unsigned trailer", "", false, until("x-amz-trailer-signature")}, malformedBody{"a trailer with another signature", "", false, func(w string) string {
			return flipHexDigit(w, strings.Index(w, "x-amz-trailer-signature:")+len("x-amz-trailer-signature:"))
		}})
	}
	return all
}

// malformedRequest returns a request with the malformed body l and correctly signed headers.
func (ts *testServer) malformedRequest(payload, target string, l malformedBody) *http.Request {
	ts.t.Helper()
	r := ts.request("PUT", target, "")
	chunkedSigner(payload, false)(r, chunkData)
	if l.decoded != "" {
		r.Header.Set("X-Amz-Decoded-Content-Length", l.decoded)
		if l.decoded == "none" {
			r.Header.Del("X-Amz-Decoded-Content-Length")
		}
		r.Header.Del("Authorization")
		sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, payload)
		if payload != sigv4.StreamingUnsigned { // rebuild the chunk signatures from the new seed signature
			r.Body = io.NopCloser(strings.NewReader(sigv4test.EncodeChunks(chunkData, sigv4test.NewChain(r, testCredentials.SecretKey), 64<<10, nil)))
		}
	}
	wire, _ := io.ReadAll(r.Body)
	text := string(wire)
	if l.mutate != nil {
		text = l.mutate(text)
	}
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
	if l.unsized {
		r.ContentLength = -1
	}
	return r
}

// A malformed aws-chunked body is rejected without allocating memory for its declared size.
func TestAttack_A3_MalformedChunkedBodyStoresNothing(t *testing.T) {
	b, e := newDrainingServer(t)
	for _, payload := range []string{sigv4.StreamingPayload, sigv4.StreamingTrailer, sigv4.StreamingUnsigned} {
		for _, target := range []string{"/docs/k", "/docs/k?partNumber=1&uploadId=1"} {
			b.wantStatus(200, b.send(b.malformedRequest(payload, target, malformedBody{})))
			e.stored.Store(0)
			for _, l := range malformedBodies(payload) {
				var got reply
				if n := bytesAllocated(func() { got = b.send(b.malformedRequest(payload, target, l)) }); n > 4<<20 {
					t.Errorf("%s, %s: %d bytes were allocated", payload, l.name, n)
				}
				if got.StatusCode < 400 || got.StatusCode >= 500 || e.stored.Load() > 0 {
					t.Fatalf("%s, %s: got %d %s, stored %d", payload, l.name, got.StatusCode, got.body, e.stored.Load())
				}
			}
		}
	}
	if strings.Contains(b.log.String(), "panic") {
		t.Error("something panicked")
	}
}

// Bodies are streamed, not buffered, for every signing method.
func TestAttack_A18_LargeBodiesAreNotBuffered(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("skipped in short mode, which is used with the race detector and its extra allocations")
	}
	b, e := newDrainingServer(t)
	body := strings.Repeat("0123456789abcdef", 1<<19)
	for name, sign := range signers {
		for _, target := range []string{"/docs/k", "/docs/k?partNumber=1&uploadId=1"} {
			r := b.request("PUT", target, body)
			sign(r, body)
			if n := bytesAllocated(func() { b.wantStatus(200, b.send(r)) }); n > int64(len(body)*3/4) {
				t.Errorf("%s: %d bytes were allocated for %d", name, n, len(body))
			}
		}
	}
	f := newBrowserForm()
	f.file = []byte(body)
	f.conditions[5] = []any{"content-length-range", 0, len(body)}
	text, typ := f.body()
	r := b.request("POST", "/docs", text, "Content-Type", typ)
	if n := bytesAllocated(func() { b.wantStatus(204, b.send(r)) }); n > int64(len(body)*3/4) {
		t.Errorf("a form: %d bytes were allocated for %d", n, len(body))
	}
	if want := int64(2*len(signers) + 1); e.stored.Load() != want {
		t.Errorf("%d of %d were stored", e.stored.Load(), want)
	}
}

// maxConsumed is how much of an oversized body may be read, including data in flight when the
// response arrives.
const maxConsumed = maxLongXML + 4<<20

// endlessBody simulates a 10 GiB body. It counts the bytes read and fails once they far exceed
// maxConsumed.
type endlessBody struct {
	text     []byte
	consumed atomic.Int64
}

func (e *endlessBody) Read(p []byte) (int, error) {
	if e.consumed.Load() > 4*maxConsumed {
		return 0, io.ErrUnexpectedEOF
	}
	n := 0
	for n < len(p) {
		n += copy(p[n:], e.text[(int(e.consumed.Load())+n)%len(e.text):])
	}
	e.consumed.Add(int64(n))
	return n, nil
}

// Every operation stops reading a document at its size limit.
func TestAttack_A18_DocumentSizeIsLimited(t *testing.T) {
	b, _ := newDrainingServer(t)
	for _, rt := range routes() {
		if rt.run == nil || rt.public || rt.method != put && rt.method != post || rt.op == "PutObject" || rt.op == "UploadPart" {
			continue
		}
		target, header := sampleRequest(rt)
		body := &endlessBody{text: []byte("<Part><PartNumber>1</PartNumber><ETag>a</ETag></Part>")}
		r := b.request(rt.method, target, "", "Content-Md5", md5Of(""))
		for k := range header {
			r.Header.Set(k, header.Get(k))
		}
		signHeader(testCredentials)(r)
		r.Body, r.ContentLength = io.NopCloser(body), 10<<30
		n := bytesAllocated(func() {
			if resp, err := b.http.Client().Do(r); err == nil { // the server may close the connection early
				_ = resp.Body.Close()
			}
		})
		if taken := body.consumed.Load(); taken > maxConsumed || n > 4*maxConsumed {
			t.Errorf("%s took %d bytes and allocated %d", rt.op, taken, n)
		}
	}
}

// The page size is capped regardless of the requested value.
func TestAttack_A18_PageSizeIsLimited(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	for _, q := range []string{"2147483647", "1001", "99999999999999999999", "-1"} {
		for _, target := range []string{"/docs?max-keys=", "/docs?list-type=2&max-keys=", "/docs?versions&max-keys="} {
			b.engine.lastList.Limit = 0
			got := b.do("GET", target+q, "")
			if n := b.engine.lastList.Limit; n > 1001 || got.StatusCode != 200 && got.StatusCode != 400 {
				t.Errorf("%s%s: got %d, the engine was asked for %d", target, q, got.StatusCode, n)
			}
		}
		b.do("GET", "/docs?uploads&max-uploads="+q, "")
		if n := b.engine.lastUps.Limit; n > 1001 {
			t.Errorf("%s uploads: the engine was asked for %d", q, n)
		}
	}
}

// Deeply nested policies and policies with expensive wildcard patterns are rejected cheaply. Such a
// pattern can take half a minute of CPU time for a request with 1,000 keys.
func TestAttack_A18_ExpensivePoliciesRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	policy := func(resource string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/` + resource + `"}]}`
	}
	for _, text := range []string{strings.Repeat("[", 40_000), strings.Repeat(`{"a":`, 8_000), `{"Statement":` + strings.Repeat("[", 20_000) + strings.Repeat("]", 20_000) + "}",
		policy("*" + strings.Repeat("?", 500) + "b*"), policy("*" + strings.Repeat("a?", 129) + "b*")} {
		var got reply
		if n := bytesAllocated(func() { got = b.do("PUT", "/docs?policy", text) }); n > 16<<20 || got.StatusCode != 400 {
			t.Errorf("%.20s…: got %d, %d bytes allocated", text, got.StatusCode, n)
		}
	}
	b.wantStatus(204, b.do("PUT", "/docs?policy", policy("????-??-??/*")))
	if strings.Contains(b.log.String(), "panic") {
		t.Error("something panicked")
	}
}
