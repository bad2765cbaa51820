package server

import (
	"bytes"
	"testing"

	"holdfast/internal/secret"
	"holdfast/internal/testsupport/metatest"
	"holdfast/seal"
	"holdfast/seal/kms"
)

func TestKeyRotationInvalidatesBucketKeys(t *testing.T) {
	shared, err := secret.Parse("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=")
	if err != nil {
		t.Fatal(err)
	}
	s := &server{cfg: config{root: shared}}
	envelopes, keys, err := s.openKMS(metatest.New(1))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.shutdown.stop() }()
	if err := keys.Create(t.Context(), "payroll"); err != nil {
		t.Fatal(err)
	}
	key, err := seal.NewObjectKey(envelopes.Rand)
	if err != nil {
		t.Fatal(err)
	}
	defer key.Zero()
	version := func() []byte { // returns the format byte and the master key version
		t.Helper()
		m, err := envelopes.Wrap(t.Context(), key, seal.SSE{Method: seal.SSEKMS, KeyID: "payroll", BucketKey: true}, kms.ObjectLocation{BucketName: "bucket"})
		if err != nil {
			t.Fatal(err)
		}
		return m.Blob[:5]
	}
	before := version()
	if err := keys.Rotate(t.Context(), "payroll"); err != nil {
		t.Fatal(err)
	}
	if after := version(); bytes.Equal(before, after) {
		t.Errorf("an object was encrypted with old key version %x after the rotation", after)
	}
}
