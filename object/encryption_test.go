package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/proto/metapb"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// enableKMS configures the engine with a built-in KMS backed by the store's metadata.
func (s *testStore) enableKMS() *kms.Builtin {
	s.t.Helper()
	shared, err := secret.Parse("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=")
	must(s.t, err)
	k, err := kms.NewBuiltin(kms.Config{Secret: shared, Store: KeyStore{s.meta}, Rand: s.cfg.Rand, Now: time.Now, MaxAge: time.Nanosecond})
	must(s.t, err)
	s.t.Cleanup(k.Close)
	s.cfg.Keys = &kms.Envelopes{S3: k, KMS: k, Rand: s.cfg.Rand}
	return k
}

// encryptionModes returns a request template for each encryption mode.
func encryptionModes(t *testing.T) map[string]PutRequest {
	return map[string]PutRequest{
		"plain":   {},
		"SSE-C":   {Customer: newCustomerKey(t, 5)},
		"SSE-S3":  {SSE: seal.SSE{Method: seal.SSES3}},
		"SSE-KMS": {SSE: seal.SSE{Method: seal.SSEKMS, KeyID: "mine", Context: seal.Context{"team": "red"}}},
	}
}

func TestServerSideEncryptionRoundTrip(t *testing.T) {
	s := newStore(t)
	k := s.enableKMS()
	must(t, k.Create(t.Context(), "mine"))
	for _, size := range []int{0, 1, 5000, 300_000} {
		body := s.randomBytes(size)
		for name, way := range encryptionModes(t) {
			way.Bucket, way.Key, way.Body, way.Size = "b", fmt.Sprint(name, size), bytes.NewReader(body), int64(size)
			way.Checksum = &Checksum{Algorithm: metapb.Checksum_CRC32C, Type: metapb.Checksum_FULL_OBJECT, Want: func() (string, error) { return "", nil }}
			res, err := s.Put(t.Context(), way)
			must(t, err)
			sum := md5.Sum(body)
			if shown := res.ETag == hex.EncodeToString(sum[:]); shown != (name == "plain" || name == "SSE-S3") {
				t.Errorf("%s: ETag is the MD5: %v", name, shown)
			}
			got, r, err := s.get(GetRequest{Key: way.Key, Customer: way.Customer})
			if err != nil || !bytes.Equal(got, body) {
				t.Fatalf("%s of %d bytes: %d bytes, %v", name, size, len(got), err)
			}
			if r.SSE.Method != way.SSE.Method || r.Sealed != (name == "SSE-C") || r.SSE.KeyID != way.SSE.KeyID || r.Checksum == nil || *r.Checksum != *res.Checksum {
				t.Errorf("%s: unexpected info %+v", name, r.Info)
			}
			if size == 300_000 {
				part, _, err := s.get(GetRequest{Key: way.Key, Customer: way.Customer, Range: &Range{First: 70_000, Last: 140_000}})
				if err != nil || !bytes.Equal(part, body[70_000:140_001]) {
					t.Errorf("%s: a range: %v", name, err)
				}
			}
		}
	}
	_, _, err := s.get(GetRequest{Key: "SSE-S35000", Customer: newCustomerKey(t, 5)})
	wantKind(t, err, kind.SSECNotApplicable)
	must(t, k.Disable(t.Context(), "mine"))
	_, _, err = s.get(GetRequest{Key: "SSE-KMS5000"})
	if kms.CodeOf(err) != kms.Disabled {
		t.Errorf("with a disabled key: %v", err)
	}
	must(t, k.Enable(t.Context(), "mine"))
	must(t, k.Rotate(t.Context(), "mine"))
	_, _, err = s.get(GetRequest{Key: "SSE-KMS5000"})
	must(t, err)
}

func TestCopyBetweenAllEncryptionModes(t *testing.T) {
	s := newStore(t)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	body := s.randomBytes(200_000)
	for from, src := range encryptionModes(t) {
		src.Bucket, src.Key, src.Body, src.Size = "b", "from "+from, bytes.NewReader(body), int64(len(body))
		_, err := s.Put(t.Context(), src)
		must(t, err)
		for to, dst := range encryptionModes(t) {
			// copy to another key and onto itself
			for _, key := range []string{"from " + from + " to " + to, src.Key} {
				before := s.countShards()
				_, err := s.Copy(t.Context(), CopyRequest{Bucket: "b", Key: key, Customer: dst.Customer, SSE: dst.SSE, Replace: true,
					Source: CopySource{Bucket: "b", Key: src.Key, Customer: src.Customer}})
				must(t, err)
				if same := key == src.Key && to == from; same != (s.countShards() == before) {
					t.Errorf("%s to %s, %q: %d shards became %d", from, to, key, before, s.countShards())
				}
				got, r, err := s.get(GetRequest{Key: key, Customer: dst.Customer})
				if err != nil || !bytes.Equal(got, body) || r.SSE.Method != dst.SSE.Method || r.Sealed != (dst.Customer != nil) {
					t.Errorf("%s to %s: %d bytes, %v", from, to, len(got), err)
				}
			}
			src.Body = bytes.NewReader(body)
			_, err := s.Put(t.Context(), src)
			must(t, err)
		}
	}
}

func TestMultipartUploadWithServerSideEncryption(t *testing.T) {
	s := newStore(t)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	for name, way := range encryptionModes(t) {
		u, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: name, Customer: way.Customer, SSE: way.SSE, ChecksumAlgorithm: metapb.Checksum_SHA256, ChecksumType: metapb.Checksum_COMPOSITE})
		must(t, err)
		one, two := s.randomBytes(MinPartSize), s.randomBytes(100)
		var named []CompletePart
		for i, body := range [][]byte{one, two} {
			named = append(named, s.uploadPartWithChecksum(PartRequest{Key: name, UploadID: u.UploadID, Number: i + 1, Customer: way.Customer}, body))
		}
		page, err := s.ListParts(t.Context(), ListPartsRequest{Bucket: "b", Key: name, UploadID: u.UploadID, Limit: 10})
		must(t, err)
		if shown := page.Parts[0].Checksum != nil && page.Parts[0].Checksum.Value != ""; shown != (name != "SSE-C") || page.SSE.Method != way.SSE.Method {
			t.Errorf("%s: checksums of parts are shown: %v", name, shown)
		}
		_, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: name, UploadID: u.UploadID, Parts: named, Customer: way.Customer})
		must(t, err)
		got, r, err := s.get(GetRequest{Key: name, Customer: way.Customer})
		if err != nil || !bytes.Equal(got, append(one, two...)) || r.Checksum == nil {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}

// unavailableKMS simulates a KMS outage.
type unavailableKMS struct{}

func (unavailableKMS) Wrap(context.Context, *seal.ObjectKey, seal.SSE, kms.ObjectLocation) (seal.ManagedEnvelope, error) {
	return seal.ManagedEnvelope{}, &kms.Error{Code: kms.Unavailable}
}

func (unavailableKMS) Unwrap(context.Context, seal.ManagedEnvelope, kms.ObjectLocation) (*seal.ObjectKey, error) {
	return nil, &kms.Error{Code: kms.Unavailable}
}

func TestKMSIsRequiredOnlyForPlaintextAndChecksums(t *testing.T) {
	s := newStore(t)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	up := s.cfg.Keys
	for name, way := range encryptionModes(t) {
		if way.SSE.Method == 0 {
			continue
		}
		s.cfg.Keys = up
		way.Bucket, way.Key, way.Body, way.Size, way.Checksum = "b", name, bytes.NewReader([]byte("body")), 4, newChecksumRequest(metapb.Checksum_CRC32C)
		res, err := s.Put(t.Context(), way)
		must(t, err)
		u, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: "parts", SSE: way.SSE})
		must(t, err)
		part := PartRequest{Bucket: "b", Key: "parts", UploadID: u.UploadID, Number: 1, Body: bytes.NewReader([]byte("part")), Size: 4, Checksum: newChecksumRequest(metapb.Checksum_CRC32C)}
		p, err := s.PutPart(t.Context(), part)
		must(t, err)

		s.cfg.Keys = unavailableKMS{}
		at := GetRequest{Bucket: "b", Key: name}
		if r, err := s.Head(t.Context(), at); err != nil || r.ETag != res.ETag || r.Size != 4 || r.Checksum != nil {
			t.Errorf("%s: Head: %+v, %v", name, r, err)
		}
		at.Condition.IfNoneMatch = []string{res.ETag}
		_, err = s.Get(t.Context(), at)
		wantKind(t, err, kind.NotModified)
		done := CompleteRequest{Bucket: "b", Key: "parts", UploadID: u.UploadID, Parts: []CompletePart{{Number: 1, ETag: p.ETag}}}
		claim := done
		claim.Parts = []CompletePart{{Number: 1, ETag: p.ETag, ChecksumAlgorithm: metapb.Checksum_CRC32C, Checksum: p.Checksum.Value}}
		_, err = s.CompleteUpload(t.Context(), claim)
		wantKind(t, err, kind.Unavailable)
		for range 2 { // clients may retry the completion
			_, err = s.CompleteUpload(t.Context(), done)
			must(t, err)
		}

		at.Condition = ReadCondition{}
		_, err = s.Get(t.Context(), at)
		wantKind(t, err, kind.Unavailable)
		_, err = s.Copy(t.Context(), CopyRequest{Bucket: "b", Key: "copy", Source: CopySource{Bucket: "b", Key: name}})
		wantKind(t, err, kind.Unavailable)
		at.Checksums = true
		_, err = s.Head(t.Context(), at)
		wantKind(t, err, kind.Unavailable)
		s.cfg.Keys = up
		if r, err := s.Head(t.Context(), at); err != nil || r.Checksum == nil || *r.Checksum != *res.Checksum {
			t.Errorf("%s: Head with checksums: %+v, %v", name, r, err)
		}
		at.Customer = newCustomerKey(t, 5)
		_, err = s.Head(t.Context(), at)
		wantKind(t, err, kind.SSECNotApplicable)
	}
}
