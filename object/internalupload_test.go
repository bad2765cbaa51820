package object

import (
	"strings"
	"testing"

	"holdfast/internal/kind"
)

func TestClientsCanOnlyAbortInternalUploads(t *testing.T) {
	s := newStore(t)
	for _, initiator := range []string{ReplicationInitiator, AdoptionInitiator} {
		upload, part := s.startInternalUpload("k", initiator, 5)
		_, err := s.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "k", UploadID: upload, Number: 2, Body: strings.NewReader("x"), Size: 1})
		wantKind(t, err, kind.NoSuchUpload)
		_, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: upload, Parts: []CompletePart{part}})
		wantKind(t, err, kind.NoSuchUpload)
		must(t, s.AbortUpload(t.Context(), "b", "k", upload))
	}
}

// startInternalUpload creates an upload with one part, as an interrupted transfer leaves it.
func (s *testStore) startInternalUpload(key, initiator string, size int) (uploadID string, _ CompletePart) {
	ctx := s.t.Context()
	info, err := s.CreateUpload(ctx, CreateUploadRequest{Bucket: "b", Key: key, Initiator: initiator})
	must(s.t, err)
	at, u, _, err := s.lookupUpload(ctx, "b", key, info.UploadID, false)
	must(s.t, err)
	p, _, err := s.adoptPart(ctx, at, new(newAdoptedPart(1, make([]byte, size))), u, nil)
	must(s.t, err)
	return info.UploadID, CompletePart{Number: 1, ETag: p.Etag}
}
