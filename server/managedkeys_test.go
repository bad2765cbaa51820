package server_test

import (
	"bytes"
	"io"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// TestServerManagedKeysSurviveRestart also checks that a real client can list and read all versions
// of a key.
func TestServerManagedKeysSurviveRestart(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 1, M: 2})
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := r.EnableVersioning(t.Context(), "bucket"); err != nil {
		t.Fatal(err)
	}
	kms, err := encrypt.NewSSEKMS("", map[string]string{"team": "red"})
	if err != nil {
		t.Fatal(err)
	}
	bodies := map[string][]byte{}
	for _, sse := range []encrypt.ServerSide{nil, encrypt.NewSSE(), kms} {
		data := servertest.Payload(100_000 + len(bodies))
		info, err := r.PutObject(t.Context(), "bucket", "key", bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{ServerSideEncryption: sse})
		if err != nil {
			t.Fatal(err)
		}
		bodies[info.VersionID] = data
	}
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}
	r = f.Start(t)
	n := 0
	for o := range r.ListObjects(t.Context(), "bucket", minio.ListObjectsOptions{WithVersions: true}) {
		if o.Err != nil {
			t.Fatal(o.Err)
		}
		got, err := r.GetObject(t.Context(), "bucket", "key", minio.GetObjectOptions{VersionID: o.VersionID})
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(got)
		if err != nil || !bytes.Equal(data, bodies[o.VersionID]) {
			t.Errorf("version %s: %d bytes, %v", o.VersionID, len(data), err)
		}
		n++
	}
	if n != 3 || len(bodies) != 3 {
		t.Errorf("%d versions of %d", n, len(bodies))
	}
}
