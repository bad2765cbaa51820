package replicator_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/slowtest"
)

// breakingReader simulates a connection that breaks after a given number of bytes.
type breakingReader struct {
	io.ReadCloser
	sent *atomic.Int64
	left int64
}

func (r *breakingReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b[:min(int64(len(b)), r.left)])
	r.sent.Add(int64(n))
	if r.left -= int64(n); r.left == 0 {
		return n, errors.New("the connection broke")
	}
	return n, err
}

// TestMultipartResumesAfterBrokenConnection breaks each request in the middle of a part and checks
// that the next request resumes with that part.
func TestMultipartResumesAfterBrokenConnection(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	a, b := newSitePair(t, false)
	const part, count = 5 << 20, 6
	sent := new(atomic.Int64)
	broken := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > part {
			r.Body = &breakingReader{ReadCloser: r.Body, sent: sent, left: part + part/2}
		}
		b.API.ServeHTTP(w, r)
	})
	b.Handler.Store(&broken)
	_, err := a.PutObject(t.Context(), "bucket", "large", bytes.NewReader(make([]byte, part*count+1)), part*count+1, minio.PutObjectOptions{PartSize: part})
	must(t, err)
	a.waitForStatus(t, "large", "COMPLETED", minio.StatObjectOptions{})
	waitUntilEqual(t, a, b)
	if n := sent.Load(); n > 2*part*count {
		t.Errorf("%d bytes were sent for an object of %d", n, part*count+1)
	}
	for u := range b.ListIncompleteUploads(t.Context(), "bucket", "", true) {
		t.Errorf("the upload %+v is left", u)
	}
}

// signAsRoot re-signs a request as root, because generic stores receive replicas with ordinary user
// credentials.
func signAsRoot(r *http.Request) *http.Request {
	r.Header.Del("Authorization")
	sigv4.Sign(r, root, "us-east-1", "s3", time.Now(), r.Header.Get("X-Amz-Content-Sha256"))
	return r
}

// TestTargetReplacedByGenericStore checks that a store that replaces a Holdfast destination
// receives whole objects instead of descriptors.
func TestTargetReplacedByGenericStore(t *testing.T) {
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{}) // replicated to Holdfast
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Holdfast-Replica") == "" {
			b.API.ServeHTTP(w, signAsRoot(r))
		}
	})
	b.Handler.Store(&plain)
	a.put(t, "after", "x", minio.PutObjectOptions{})
	a.waitForStatus(t, "after", "COMPLETED", minio.StatObjectOptions{})
	info, err := b.StatObject(t.Context(), "bucket", "after", minio.StatObjectOptions{})
	must(t, err)
	if info.Size != 1 {
		t.Errorf("it has %d bytes", info.Size)
	}
}

// TestLargeObjectReachesGenericStore checks a multipart upload in which one part fails once.
func TestLargeObjectReachesGenericStore(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	a, b := newSitePair(t, false)
	failed := new(atomic.Bool)
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Holdfast-Replica") != "" { // generic stores ignore the protocol probe
			return
		}
		if r.URL.Query().Get("partNumber") == "2" && failed.CompareAndSwap(false, true) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		b.API.ServeHTTP(w, signAsRoot(r))
	})
	b.Handler.Store(&plain)
	body := bytes.Repeat([]byte("0123456789abcdef"), 65<<16) // slightly more than one part
	_, err := a.PutObject(t.Context(), "bucket", "large", bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{
		PartSize: 16 << 20, ContentType: "text/x", UserMetadata: map[string]string{"Name": "ä"}, UserTags: map[string]string{"k": "v"}})
	must(t, err)
	a.waitForStatus(t, "large", "COMPLETED", minio.StatObjectOptions{})
	o, err := b.Core.Client.GetObject(t.Context(), "bucket", "large", minio.GetObjectOptions{})
	must(t, err)
	got, err := io.ReadAll(o)
	must(t, err)
	info, err := o.Stat()
	must(t, err)
	if !bytes.Equal(got, body) || info.ContentType != "text/x" || info.UserMetadata["Name"] != "ä" || info.UserTagCount != 1 || !failed.Load() {
		t.Errorf("the other store has %d bytes of %+v", len(got), info)
	}
}
