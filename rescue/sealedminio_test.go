//go:build integration

package rescue

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/api/s3"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/daretest"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

func TestMinIOCiphertextIsRescued(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// Blocking SSE-C must not prevent the conversion.
	source := storetest.New(t, func(c *s3.Config) { c.BlockSSEC = true })
	fixture := servertest.New(t, 1, erasure.Scheme{K: 1})
	srv, locking := fixture.Start(t), minio.MakeBucketOptions{ObjectLocking: true}
	check(errors.Join(source.MakeBucket(t.Context(), "bucket", locking), srv.MakeBucket(t.Context(), "renamed", locking)))
	names, c := source.AdoptMinIOObjects(t), newTestStore(t, srv).client
	for _, name := range names {
		v, err := source.Engine.OpenSealed(t.Context(), "bucket", name, "")
		check(err)
		descriptor, err := v.Descriptor.Encode()
		check(err)
		_, err = c.PutFrom(t.Context(), "renamed", name, nil, http.Header{ciphertext.Header: {descriptor}}, ciphertext.BodySize(v.Records),
			func(w io.Writer) error { return v.WriteFrames(t.Context(), w, 0, len(v.Records)) })
		check(err)
	}
	_, err := srv.CopyObject(t.Context(), minio.CopyDestOptions{Bucket: "renamed", Object: "full", Encryption: sealedKey.SSE()},
		minio.CopySrcOptions{Bucket: "renamed", Object: "full", Encryption: storetest.MinIOKey.SSE()})
	check(errors.Join(err, srv.Stop()))

	// The customer keys suffice, without the cluster secret.
	dir, objects := t.TempDir(), daretest.Objects(t)
	keys := []*seal.CustomerKey{storetest.MinIOKey.Parsed(t), sealedKey.Parsed(t)}
	report, entries := rescueToDir(t, Config{Drives: fixture.Config.Data, CustomerKeys: keys}, dir)
	if !report.IsComplete() || len(entries) < len(names) {
		t.Fatalf("rescue with the keys: %+v", report)
	}
	for _, e := range entries {
		if got, _ := os.ReadFile(filepath.Join(dir, e.File)); !bytes.Equal(got, objects[e.Key].Plaintext) {
			t.Errorf("%s: the plaintext differs", e.Key)
		}
	}

	// The rotated version is decrypted from its saved file, and the others are sent as ciphertext.
	dir, srv = t.TempDir(), servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	rescueToDir(t, Config{Drives: fixture.Config.Data, Secret: fixture.Config.Secret}, dir)
	store := newTestStore(t, srv)
	report, err = Resend(t.Context(), dir, Config{Target: store, Has: store.Has, List: filepath.Join(dir, "sent"), CustomerKeys: keys[1:]})
	if err != nil || !report.IsComplete() {
		t.Fatalf("resend: %v, %+v", err, report)
	}
	storetest.RequireMinIOObjects(t, srv.Client, "renamed", sealedKey, "full")
	storetest.RequireMinIOObjects(t, srv.Client, "renamed", storetest.MinIOKey, "empty", "a/small", "földer/", "chacha", "parts")
}

func TestForgedMinIORecordIsNotRescued(t *testing.T) {
	keys, err := newKeyUnwrapper(servertest.New(t, 1, erasure.Scheme{K: 1}).Config.Secret, nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	o, empty := daretest.Objects(t)["full"], &metapb.Part{Number: 1, WrappedKey: []byte{0: 2, 54: 0}}
	v := &version{key: o.Key, manifest: &metapb.Manifest{VersionId: make([]byte, id.Size), Parts: []*metapb.Part{empty}}}
	e, err := keys.binding.Rebind(seal.NewMinIOEnvelope(o.IV, o.SealedKey, daretest.Bucket), v.bucketID, v.binding())
	if err != nil {
		t.Fatal(err)
	}
	v.manifest.Envelope = ciphertext.StoredEnvelope(e)
	if err := keys.unwrapKey(t.Context(), v); !kind.Is(err, kind.Corrupt) || v.describeSealed(err) != nil {
		t.Errorf("got %v, want a corrupt version that cannot be sent", err)
	}
}
