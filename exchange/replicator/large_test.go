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
	"holdfast/internal/slowtest"
)

// cutter is a connection that breaks after every so many bytes of objects.
type cutter struct {
	io.ReadCloser
	sent *atomic.Int64
	left int64
}

func (c *cutter) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b[:min(int64(len(b)), c.left)])
	c.sent.Add(int64(n))
	if c.left -= int64(n); c.left == 0 {
		return n, errors.New("the connection broke")
	}
	return n, err
}

// TestPartsArriveOverABrokenLink: each request breaks in the middle of a part, and the next one goes on with that part.
func TestPartsArriveOverABrokenLink(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	a, b := pair(t, false)
	const part, count = 5 << 20, 6
	sent := new(atomic.Int64)
	broken := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > part {
			r.Body = &cutter{ReadCloser: r.Body, sent: sent, left: part + part/2}
		}
		b.API.ServeHTTP(w, r)
	})
	b.Handler.Store(&broken)
	_, err := a.PutObject(t.Context(), "bucket", "large", bytes.NewReader(make([]byte, part*count+1)), part*count+1, minio.PutObjectOptions{PartSize: part})
	must(t, err)
	a.status(t, "large", "COMPLETED", minio.StatObjectOptions{})
	settle(t, a, b)
	if n := sent.Load(); n > 2*part*count {
		t.Errorf("%d bytes were sent for an object of %d", n, part*count+1)
	}
	for u := range b.ListIncompleteUploads(t.Context(), "bucket", "", true) {
		t.Errorf("the upload %+v is left", u)
	}
}

// byRoot has root sign a request: in other stores replication has the key of a user.
func byRoot(r *http.Request) *http.Request {
	r.Header.Del("Authorization")
	sigv4.Sign(r, root, "us-east-1", "s3", time.Now(), r.Header.Get("X-Amz-Content-Sha256"))
	return r
}

// TestTargetBecomesAnotherStore: what takes the place of a Holdfast gets whole objects, and no descriptions.
func TestTargetBecomesAnotherStore(t *testing.T) {
	a, b := pair(t, false)
	a.status(t, "before", "COMPLETED", minio.StatObjectOptions{}) // to a Holdfast
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Holdfast-Replica") == "" {
			b.API.ServeHTTP(w, byRoot(r))
		}
	})
	b.Handler.Store(&plain)
	a.put(t, "after", "x", minio.PutObjectOptions{})
	a.status(t, "after", "COMPLETED", minio.StatObjectOptions{})
	info, err := b.StatObject(t.Context(), "bucket", "after", minio.StatObjectOptions{})
	must(t, err)
	if info.Size != 1 {
		t.Errorf("it has %d bytes", info.Size)
	}
}

// TestLargeObjectsReachOtherStores in parts, of which one fails first.
func TestLargeObjectsReachOtherStores(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	a, b := pair(t, false)
	failed := new(atomic.Bool)
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Holdfast-Replica") != "" { // the question whether this is a Holdfast, which others ignore
			return
		}
		if r.URL.Query().Get("partNumber") == "2" && failed.CompareAndSwap(false, true) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		b.API.ServeHTTP(w, byRoot(r))
	})
	b.Handler.Store(&plain)
	body := bytes.Repeat([]byte("0123456789abcdef"), 65<<16) // a little more than one part
	_, err := a.PutObject(t.Context(), "bucket", "large", bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{
		PartSize: 16 << 20, ContentType: "text/x", UserMetadata: map[string]string{"Name": "ä"}, UserTags: map[string]string{"k": "v"}})
	must(t, err)
	a.status(t, "large", "COMPLETED", minio.StatObjectOptions{})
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
