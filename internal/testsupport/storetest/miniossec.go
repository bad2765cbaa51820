package storetest

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/daretest"
	"holdfast/object"
)

// MinIOKey opens the objects of AdoptMinIOObjects.
const MinIOKey CustomerKey = daretest.KeyByte

// AdoptMinIOObjects stores the objects of package daretest in daretest.Bucket, which must exist, and
// returns their keys.
func (s *Store) AdoptMinIOObjects(t *testing.T) (names []string) {
	t.Helper()
	for name, o := range daretest.Objects(t) {
		a := &object.Adoption{Bucket: daretest.Bucket, Key: name, ID: id.Version(o.IV), Modified: time.Now(), ETag: id.Version(o.IV).String(),
			Size: int64(len(o.Plaintext)), Multipart: o.Multipart, MinIO: &object.MinIOSealed{IV: o.IV, SealedKey: o.SealedKey, PartKeys: o.Multipart}}
		for _, p := range o.Parts {
			a.Parts = append(a.Parts, object.AdoptedPart{Number: p.Number, Open: p.Open})
		}
		must(t, s.Engine.Adopt(t.Context(), a))
		names = append(names, name)
	}
	return names
}

// RequireMinIOObjects checks that key decrypts the named objects of package daretest in bucket.
func RequireMinIOObjects(t *testing.T, c *minio.Client, bucket string, key CustomerKey, names ...string) {
	t.Helper()
	objects := daretest.Objects(t)
	for _, name := range names {
		body, err := c.GetObject(t.Context(), bucket, name, minio.GetObjectOptions{ServerSideEncryption: key.SSE(), Checksum: true})
		must(t, err)
		got, err := io.ReadAll(body)
		if err := errors.Join(err, body.Close()); err != nil || !bytes.Equal(got, objects[name].Plaintext) {
			t.Errorf("%s: the plaintext differs: %d bytes, %v", name, len(got), err)
		}
	}
}
