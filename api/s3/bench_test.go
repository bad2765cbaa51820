package s3

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/object"
)

// discardResponseWriter is a ResponseWriter that discards the response.
type discardResponseWriter struct{ h http.Header }

func (w *discardResponseWriter) Header() http.Header              { return w.h }
func (w *discardResponseWriter) Write(b []byte) (int, error)      { return len(b), nil }
func (w *discardResponseWriter) WriteHeader(int)                  {}
func (w *discardResponseWriter) SetReadDeadline(time.Time) error  { return nil }
func (w *discardResponseWriter) SetWriteDeadline(time.Time) error { return nil }

// staticEngine serves one fixed object and one fixed listing page with negligible overhead.
type staticEngine struct {
	*fakeEngine
	info object.Info
	body []byte
	page object.ListPage
}

func (e *staticEngine) Get(context.Context, object.GetRequest) (*object.Reader, error) {
	return object.NewReader(e.info, 0, e.info.Size, false, func(_ context.Context, w io.Writer) (int64, error) {
		n, err := w.Write(e.body)
		return int64(n), err
	}), nil
}

func (e *staticEngine) Put(_ context.Context, r object.PutRequest) (object.PutResult, error) {
	buf := e.body
	for r.Size > 0 {
		n, err := r.Body.Read(buf[:min(int64(len(buf)), r.Size)])
		if r.Size -= int64(n); err != nil && err != io.EOF {
			return object.PutResult{}, err
		}
	}
	return object.PutResult{ETag: e.info.ETag, Modified: testTime}, nil
}

func (e *staticEngine) List(context.Context, object.ListRequest) (object.ListPage, error) {
	return e.page, nil
}

// BenchmarkRequest measures the API layer alone, including signature verification. The "verify"
// case measures only the verification.
func BenchmarkRequest(b *testing.B) {
	e := &staticEngine{fakeEngine: newFakeEngine(), body: make([]byte, 4096), info: object.Info{Size: 4096, ETag: "781e5e245d69b566979b86e28d23f2c7", Modified: testTime,
		Attributes: object.Attributes{Headers: map[string]string{"Content-Type": "text/plain"}, Metadata: map[string]string{"a": "b"}}}}
	e.buckets["docs"] = object.BucketInfo{Name: "docs", Owner: rootAccount.Canonical}
	for i := range 1000 {
		e.page.Entries = append(e.page.Entries, object.ListEntry{Key: fmt.Sprintf("some/prefix/key-%07d", i), Size: 4096, ETag: e.info.ETag, Modified: testTime.Add(time.Duration(i) * time.Second)})
	}
	s, err := New(Config{Engine: e, Credentials: lookupTestCredentials, Directory: testAccounts{}, Now: func() time.Time { return testTime }, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	for _, row := range []struct {
		name, method, target string
		size                 int64
		run                  func(http.ResponseWriter, *http.Request)
	}{
		{"verify", "GET", "/docs/some/key", 0, func(_ http.ResponseWriter, r *http.Request) { _, _, _ = s.verifier.Verify(r) }},
		{"get", "GET", "/docs/some/key", 0, s.ServeHTTP},
		{"head", "HEAD", "/docs/some/key", 0, s.ServeHTTP},
		{"put", "PUT", "/docs/some/key", 4096, s.ServeHTTP},
		{"list", "GET", "/docs?list-type=2&prefix=some%2F&encoding-type=url", 0, s.ServeHTTP},
	} {
		b.Run(row.name, func(b *testing.B) {
			r := httptest.NewRequest(row.method, row.target, nil)
			r.ContentLength = row.size
			sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
			b.ReportAllocs()
			for b.Loop() {
				w := &discardResponseWriter{h: make(http.Header, 16)}
				if row.size > 0 {
					r.Body = io.NopCloser(&countingBody{})
				}
				row.run(w, r)
				e.calls = e.calls[:0]
			}
		})
	}
}
