package object

import (
	"bytes"
	"testing"

	"holdfast/proto/metapb"
)

// TestReadDetectsCorruptionWithAnyChecksum covers several algorithms, including CRC32, which the
// AWS SDKs send by default.
func TestReadDetectsCorruptionWithAnyChecksum(t *testing.T) {
	for _, a := range []metapb.Checksum_Algorithm{metapb.Checksum_CRC64NVME, metapb.Checksum_CRC32, metapb.Checksum_SHA256} {
		s := newStore(t)
		body := s.randomBytes(400_000)
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body)), Checksum: newChecksumRequest(a)})
		must(t, err)
		s.corruptBlock(0, 0)
		if got, _, err := s.get(GetRequest{Key: "k"}); err == nil && !bytes.Equal(got, body) {
			t.Errorf("%s: the read succeeded with corrupt data", a)
		}
		_, err = s.Copy(t.Context(), CopyRequest{Bucket: "b", Key: "copy", Source: CopySource{Bucket: "b", Key: "k"}})
		if got, _, _ := s.get(GetRequest{Key: "copy"}); err == nil && !bytes.Equal(got, body) {
			t.Errorf("%s: the copy has corrupt data with a valid checksum", a)
		}
	}
}

// TestReadVerifiesCompositeChecksum covers multipart objects, whose checksum is computed over the
// part checksums.
func TestReadVerifiesCompositeChecksum(t *testing.T) {
	t.Parallel()
	for _, a := range []metapb.Checksum_Algorithm{metapb.Checksum_CRC32, metapb.Checksum_SHA1} {
		s := newStore(t)
		up := s.mustCreateUpload("k", nil, a, metapb.Checksum_COMPOSITE)
		var parts []CompletePart
		var whole []byte
		for n, size := range []int{5 << 20, 5<<20 + 1, 0} {
			body := s.randomBytes(size)
			whole = append(whole, body...)
			parts = append(parts, s.uploadPartWithChecksum(PartRequest{Key: "k", UploadID: up, Number: n + 1, Checksum: newChecksumRequest(a)}, body))
		}
		_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: parts})
		must(t, err)
		if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, whole) {
			t.Fatalf("%s: %d bytes, %v", a, len(got), err)
		}
		s.corruptBlock(1, 0)
		if got, _, err := s.get(GetRequest{Key: "k"}); err == nil && !bytes.Equal(got, whole) {
			t.Errorf("%s: the read succeeded with corrupt data", a)
		}
	}
}
