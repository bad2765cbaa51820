package server_test

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

const (
	// stalledClients is the number of clients per request type. Each sends all but the last byte of
	// its body. Without a memory budget, even the smallest bodies would use 200 MiB.
	stalledClients = 800
	// maxStalledMemory is the limit for all clients together, in bytes. It covers the largest body
	// budget, 64 MiB, plus connection buffers.
	maxStalledMemory = 112 << 20
	// maxStalledUploadMemory is the corresponding limit for object uploads, whose budget is 512
	// MiB.
	maxStalledUploadMemory = 600 << 20
	// stallDetectInterval is how long the clients must make no progress before the test assumes
	// that the server has stopped reading.
	stallDetectInterval = 300 * time.Millisecond
)

// stalledBody is a request whose body never ends.
type stalledBody struct {
	method, target string
	service        string // service to sign for; empty for an unsigned request
	contentType    string
	contentLength  int
	prefix         string // start of the body, before the filler
	limit          int64  // in bytes; 0 means maxStalledMemory
}

// stalledBodies returns one request for each code path that reads a body.
func stalledBodies(address, upload string) map[string]stalledBody {
	const boundary = "multipart/form-data; boundary=b"
	field := func(name, value string) string {
		return "--b\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value
	}
	file := field("key", "k\r\n") + "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\n"
	const form = "application/x-www-form-urlencoded"
	return map[string]stalledBody{
		"an unsigned form for STS":    {method: "POST", target: "/", contentType: form, contentLength: 256 << 10},
		"a form for IAM":              {method: "POST", target: "/", service: "iam", contentType: form, contentLength: 256 << 10},
		"the fields of a browser":     {method: "POST", target: "/bucket", contentType: boundary, contentLength: 60 << 10, prefix: field("key", "k\r\n") + "--b\r\n" + strings.Repeat("X: "+strings.Repeat("x", 8000)+"\r\n", 5) + "Content-Disposition: form-data; name=\"tagging\"\r\n\r\n"},
		"the file of a browser":       {method: "POST", target: "/bucket", contentType: boundary, contentLength: 1 << 20, prefix: file},
		"a document":                  {method: "POST", target: "/bucket?delete", service: "s3", contentLength: 1 << 20},
		"a bucket's tags":             {method: "PUT", target: "/bucket?tagging", service: "s3", contentLength: 256 << 10},
		"an object":                   {method: "PUT", target: "/bucket/key", service: "s3", contentLength: 1 << 20, limit: maxStalledUploadMemory},
		"a part":                      {method: "PUT", target: "/bucket/part?partNumber=1&uploadId=" + upload, service: "s3", contentLength: 1 << 20, limit: maxStalledUploadMemory},
		"an operator's secret":        {method: "POST", target: "/-/admin/v1/imports/sources/add?source=x&url=https%3A%2F%2F" + address, service: "s3", contentLength: 256 << 10},
		"a call of MinIO's admin API": {method: "PUT", target: "/minio/admin/v3/add-canned-policy?name=x", service: "s3", contentLength: 256 << 10},
	}
}

// requestHead returns the request line and headers, signed with the current time.
func (b *stalledBody) requestHead(t *testing.T, address string) string {
	r, err := http.NewRequestWithContext(t.Context(), b.method, "http://"+address+b.target, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Forwarded-Proto", "https")
	if b.contentType != "" {
		r.Header.Set("Content-Type", b.contentType)
	}
	if b.service != "" {
		sigv4.Sign(r, sigv4.Credentials{AccessKey: "tester", SecretKey: "tester-password"}, "us-east-1", b.service, time.Now(), sigv4.UnsignedPayload)
	}
	var s strings.Builder
	fmt.Fprintf(&s, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", b.method, r.URL.RequestURI(), address, b.contentLength)
	for name, v := range r.Header {
		fmt.Fprintf(&s, "%s: %s\r\n", name, v[0])
	}
	return s.String() + "\r\n"
}

// On every code path, clients that stall in the middle of a body must not use more memory than the
// body budget allows.
func TestStalledBodiesStayWithinMemoryBudget(t *testing.T) {
	if !slowtest.EnforceLimits() {
		t.Skip("measures memory: run with TEST_LIMITS=1")
	}
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	everybody := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"}]}`
	if err := r.SetBucketPolicy(t.Context(), "bucket", everybody); err != nil {
		t.Fatal(err)
	}
	upload, err := (&minio.Core{Client: r.Client}).NewMultipartUpload(t.Context(), "bucket", "part", minio.PutObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	filler := strings.Repeat("a", 1<<20)
	before, idle := heapInUse(), runtime.NumGoroutine()
	for name, b := range stalledBodies(r.Address, upload) {
		t.Run(name, func(t *testing.T) {
			servertest.Eventually(t, "the previous clients have disconnected", func() bool { return runtime.NumGoroutine() <= idle+20 })
			head := b.requestHead(t, r.Address)
			text := head + b.prefix + filler[:b.contentLength-len(b.prefix)-1]
			var sent atomic.Int64
			for range stalledClients {
				c, err := net.Dial("tcp", r.Address)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				go func() { // blocks until the connection is closed once the server's budget is exhausted
					for rest := text; rest != ""; {
						n, err := io.WriteString(c, rest[:min(len(rest), 64<<10)])
						if sent.Add(int64(n)); err != nil {
							return
						}
						rest = rest[n:]
					}
				}()
			}
			for before := int64(0); sent.Load() != before || before == 0; time.Sleep(stallDetectInterval) {
				before = sent.Load()
			}
			took := int64(heapInUse()) - int64(before)
			t.Logf("%d clients take %d MiB", stalledClients, took>>20)
			if limit := cmp.Or(b.limit, maxStalledMemory); took > limit {
				t.Errorf("%d clients take %d MiB, more than %d", stalledClients, took>>20, limit>>20)
			}
		})
	}
}
