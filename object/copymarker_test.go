package object

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func TestCopyOfDeleteMarkerFails(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	s.put("k", []byte("data"), nil)
	marker, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
	must(t, err)
	upload := s.mustCreateUpload("copy", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	for version, want := range map[string]kind.Kind{marker.VersionID: kind.InvalidRequest, "": kind.NoSuchKey} {
		source := CopySource{Bucket: "b", Key: "k", VersionID: version}
		if _, err := s.Copy(t.Context(), CopyRequest{Source: source, Bucket: "b", Key: "copy"}); !kind.Is(err, want) {
			t.Errorf("Copy of version %q: %v", version, err)
		}
		if _, err := s.CopyPart(t.Context(), PartCopyRequest{Source: source, Bucket: "b", Key: "copy", UploadID: upload, Number: 1}); !kind.Is(err, want) {
			t.Errorf("CopyPart of version %q: %v", version, err)
		}
	}
}
