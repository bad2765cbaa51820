package object

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// defaultChecksum returns the checksum that an object gets if the client sends none.
func defaultChecksum(body []byte) ChecksumValue {
	h := metapb.Checksum_CRC64NVME.NewHash()
	h.Write(body)
	return ChecksumValue{metapb.Checksum_CRC64NVME, metapb.Checksum_FULL_OBJECT, base64.StdEncoding.EncodeToString(h.Sum(nil))}
}

func assertChecksum(t *testing.T, what string, got *ChecksumValue, want ChecksumValue) {
	t.Helper()
	if got == nil || *got != want {
		t.Errorf("%s: checksum %+v, want %+v", what, got, want)
	}
}

func TestPutAddsDefaultChecksum(t *testing.T) {
	s := newStoreWithInlineLimit(t, 8<<10)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	for _, size := range []int{0, 1, 5000, 300_000} {
		body := s.randomBytes(size)
		for name, way := range encryptionModes(t) {
			what := fmt.Sprint(name, " ", size)
			way.Bucket, way.Key, way.Body, way.Size = "b", what, bytes.NewReader(body), int64(size)
			res, err := s.Put(t.Context(), way)
			must(t, err)
			assertChecksum(t, what+", answer", res.Checksum, defaultChecksum(body))
			_, r, err := s.get(GetRequest{Key: what, Customer: way.Customer})
			must(t, err)
			assertChecksum(t, what+", read", r.Checksum, defaultChecksum(body))
			if m := s.manifest(what); (name == "plain") != (len(m.Checksum.Value) > 0) {
				t.Errorf("%s: the checksum is stored in the clear: %v", what, len(m.Checksum.Value) > 0)
			}
			copied, err := s.Copy(t.Context(), CopyRequest{Bucket: "b", Key: "copy", Source: CopySource{Bucket: "b", Key: what, Customer: way.Customer}})
			must(t, err)
			assertChecksum(t, what+", copy", copied.Checksum, defaultChecksum(body))
		}
	}
}

// TestObjectChecksumIsDerivedFromParts checks that a multipart object gets the default checksum
// regardless of the algorithms used for its parts.
func TestObjectChecksumIsDerivedFromParts(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	for name, way := range encryptionModes(t) {
		u, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: name, Customer: way.Customer, SSE: way.SSE})
		must(t, err)
		var named []CompletePart
		var whole []byte
		for i, sum := range []*Checksum{newChecksumRequest(metapb.Checksum_CRC32), nil, newChecksumRequest(metapb.Checksum_CRC64NVME), newChecksumRequest(metapb.Checksum_SHA256)} {
			body := s.randomBytes(MinPartSize + i)
			whole = append(whole, body...)
			p := s.uploadPartWithChecksum(PartRequest{Key: name, UploadID: u.UploadID, Number: i + 1, Customer: way.Customer, Checksum: sum}, body)
			if sum != nil && p.ChecksumAlgorithm != sum.Algorithm {
				t.Errorf("%s: part uploaded with %s returned a %s checksum", name, sum.Algorithm, p.ChecksumAlgorithm)
			}
			named = append(named, p)
		}
		page, err := s.ListParts(t.Context(), ListPartsRequest{Bucket: "b", Key: name, UploadID: u.UploadID, Limit: 10, Customer: way.Customer})
		must(t, err)
		if len(page.Parts) != 4 || page.Parts[0].Checksum != nil {
			t.Errorf("%s: ListParts shows checksums of an upload without an algorithm", name)
		}
		done := CompleteRequest{Bucket: "b", Key: name, UploadID: u.UploadID, Parts: named, Customer: way.Customer}
		for i := range named { // a client may list the checksums that PutPart returned
			bad := done
			bad.Parts = slices.Clone(named)
			bad.Parts[i].Checksum = base64.StdEncoding.EncodeToString(make([]byte, named[i].ChecksumAlgorithm.NewHash().Size()))
			_, err = s.CompleteUpload(t.Context(), bad)
			wantKind(t, err, kind.InvalidPart)
		}
		want := defaultChecksum(whole)
		done.Checksum = &want
		res, err := s.CompleteUpload(t.Context(), done)
		must(t, err)
		assertChecksum(t, name+", answer", res.Checksum, want)
		r, err := s.Head(t.Context(), GetRequest{Bucket: "b", Key: name, Customer: way.Customer, Checksums: true})
		must(t, err)
		assertChecksum(t, name+", read", r.Checksum, want)
	}
}

// TestCompleteAcceptsLegacyParts covers parts from older releases, which stored a checksum only if
// the client sent one.
func TestCompleteAcceptsLegacyParts(t *testing.T) {
	s := newStore(t)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	for name, way := range encryptionModes(t) {
		for _, sent := range []*Checksum{nil, newChecksumRequest(metapb.Checksum_CRC32)} {
			up, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: name, Customer: way.Customer, SSE: way.SSE})
			must(t, err)
			at, u, _, err := s.Engine.lookupUpload(t.Context(), "b", name, up.UploadID, false)
			must(t, err)
			key, err := s.unwrapUploadKey(t.Context(), u, way.Customer, at)
			must(t, err)
			old, body := s.randomBytes(MinPartSize), s.randomBytes(100)
			stored, err := s.Engine.writer.storeBody(t.Context(), bodySpec{group: at.group, number: 1, body: bytes.NewReader(old), size: MinPartSize, objectKey: key, etagIsMD5: hasMD5ETag(u.Envelope), checksum: sent})
			must(t, err)
			cmd := s.newCommand(at)
			cmd.Op = &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: u.UploadId, Part: stored.part}}
			_, err = s.commit(t.Context(), at, cmd)
			must(t, err)
			parts := []CompletePart{{Number: 1, ETag: stored.part.Etag}, s.mustUploadPart(name, up.UploadID, 2, body, way.Customer)}
			res, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: name, UploadID: up.UploadID, Parts: parts, Customer: way.Customer})
			must(t, err)
			got, r, err := s.get(GetRequest{Key: name, Customer: way.Customer})
			if err != nil || !bytes.Equal(got, append(old, body...)) || res.Checksum != nil || r.Checksum != nil {
				t.Errorf("%s: %d bytes, %v, checksum %v", name, len(got), err, r)
			}
		}
	}
}
