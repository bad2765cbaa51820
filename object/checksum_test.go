package object

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// TestCompleteRejectsUnverifiableChecksum checks that a checksum is never silently ignored, because
// the client would assume that it had been verified.
func TestCompleteRejectsUnverifiableChecksum(t *testing.T) {
	s := newStore(t)
	up := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	part := s.mustUploadPart("k", up, 1, []byte("damaged on the way"), nil)
	complete := func(part CompletePart, whole *ChecksumValue) error {
		_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: []CompletePart{part}, Checksum: whole})
		return err
	}
	if err := complete(part, &ChecksumValue{Algorithm: metapb.Checksum_CRC32C, Type: metapb.Checksum_FULL_OBJECT, Value: "AAAAAA=="}); !kind.Is(err, kind.InvalidRequest) {
		t.Errorf("object checksum: %v", err)
	}
	if err := complete(part, &ChecksumValue{Algorithm: metapb.Checksum_CRC64NVME, Type: metapb.Checksum_FULL_OBJECT, Value: "AAAAAAAAAAA="}); !kind.Is(err, kind.BadDigest) {
		t.Errorf("object checksum with the default algorithm: %v", err)
	}
	claimed := part
	claimed.ChecksumAlgorithm, claimed.Checksum = metapb.Checksum_CRC32, "AAAAAA=="
	if err := complete(claimed, nil); !kind.Is(err, kind.InvalidPart) {
		t.Errorf("part checksum: %v", err)
	}
	if err := complete(part, nil); err != nil {
		t.Error(err)
	}
}
