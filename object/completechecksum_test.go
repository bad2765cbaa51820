package object

import (
	"encoding/base64"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// TestCompleteValidatesChecksums checks that CompleteUpload returns the same errors as AWS.
func TestCompleteValidatesChecksums(t *testing.T) {
	s := newStore(t)
	body := []byte("abc")
	sum := func(a metapb.Checksum_Algorithm, of string) string {
		h := a.NewHash()
		h.Write([]byte(of))
		return base64.StdEncoding.EncodeToString(h.Sum(nil))
	}
	const (
		none, crc32c, sha256 = metapb.Checksum_NONE, metapb.Checksum_CRC32C, metapb.Checksum_SHA256
		full, composite      = metapb.Checksum_FULL_OBJECT, metapb.Checksum_COMPOSITE
		noPart               = "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag."
	)
	good, wrong, other := sum(crc32c, "abc"), sum(crc32c, "xyz"), sum(sha256, "abc")
	raw, _ := base64.StdEncoding.DecodeString(good)
	ofParts := sum(crc32c, string(raw))
	for _, row := range []struct {
		what      string
		algorithm metapb.Checksum_Algorithm // algorithm and type that the upload is created with
		typ       metapb.Checksum_Type
		part      string // part checksum in the request; SHA256 if it equals other, else CRC32C
		said      metapb.Checksum_Type
		whole     *ChecksumValue
		kind      kind.Kind
		message   string
	}{
		{"another type", crc32c, composite, good, full, nil, kind.InvalidRequest, "The upload was created using the COMPOSITE checksum mode. The complete request must use the same checksum mode."},
		{"another type", crc32c, full, good, composite, nil, kind.InvalidRequest, "The upload was created using the FULL_OBJECT checksum mode. The complete request must use the same checksum mode."},
		{"a type where there is none", none, 0, "", full, nil, kind.InvalidRequest, "The upload was created using the null checksum mode. The complete request must use the same checksum mode."},
		{"no checksum of a part", crc32c, composite, "", 0, nil, kind.InvalidRequest, "The upload was created using a crc32c checksum. The complete request must include the checksum for each part. It was missing for part 1 in the request."},
		{"another checksum of a part", crc32c, composite, other, 0, nil, kind.BadDigest, "The sha256 you specified for part 1 did not match what we received."},
		{"a wrong checksum of a part", crc32c, composite, wrong, 0, nil, kind.InvalidPart, noPart},
		{"a wrong checksum of a part", crc32c, full, wrong, 0, nil, kind.InvalidPart, noPart},
		{"a checksum that the part did not come with", none, 0, good, 0, nil, kind.InvalidPart, noPart},
		{"a wrong checksum of the object", crc32c, full, good, full, &ChecksumValue{crc32c, full, wrong}, kind.BadDigest, "The crc32c you specified did not match the calculated checksum."},
		{"another checksum of the object", crc32c, full, good, full, &ChecksumValue{sha256, full, other}, kind.BadDigest, "The crc32c you specified did not match the calculated checksum."},
		{"that of the parts for the object", crc32c, full, good, 0, &ChecksumValue{crc32c, 0, ofParts + "-1"}, kind.BadDigest, "The crc32c you specified did not match the calculated checksum."},
		{"another number of parts", crc32c, composite, good, 0, &ChecksumValue{crc32c, 0, ofParts + "-2"}, kind.BadDigest, "The crc32c you specified did not match the calculated checksum."},
		{"all right", crc32c, composite, good, composite, &ChecksumValue{crc32c, composite, ofParts + "-1"}, 0, ""},
		{"all right", crc32c, full, "", full, &ChecksumValue{crc32c, full, good}, 0, ""},
		{"all right", none, 0, "", 0, nil, 0, ""},
	} {
		up := s.mustCreateUpload("k", nil, row.algorithm, row.typ)
		p := s.mustUploadPart("k", up, 1, body, nil)
		p.Checksum, p.ChecksumAlgorithm = row.part, crc32c
		if row.part == other {
			p.ChecksumAlgorithm = sha256
		}
		_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: []CompletePart{p}, ChecksumType: row.said, Checksum: row.whole})
		if kind.Of(err) != row.kind && (err != nil || row.kind != 0) || err != nil && err.Error() != row.message {
			t.Errorf("%s, upload %s %s: %v", row.what, row.algorithm, row.typ, err)
		}
	}
}

func TestListPartsRequiresKeyForEncryptedChecksums(t *testing.T) {
	s := newStore(t)
	up := s.mustCreateUpload("k", newCustomerKey(t, 1), metapb.Checksum_CRC32, metapb.Checksum_COMPOSITE)
	p := s.uploadPartWithChecksum(PartRequest{Key: "k", UploadID: up, Number: 1, Customer: newCustomerKey(t, 1)}, []byte("hello"))
	r := ListPartsRequest{Bucket: "b", Key: "k", UploadID: up, Limit: 10}
	page, err := s.ListParts(t.Context(), r)
	must(t, err)
	if page.Parts[0].Checksum != nil {
		t.Error("a checksum is shown without the key")
	}
	r.Customer = newCustomerKey(t, 1)
	page, err = s.ListParts(t.Context(), r)
	must(t, err)
	if page.Parts[0].Checksum == nil || page.Parts[0].Checksum.Value != p.Checksum {
		t.Errorf("got %+v, want %s", page.Parts[0].Checksum, p.Checksum)
	}
	r.Customer = newCustomerKey(t, 2)
	_, err = s.ListParts(t.Context(), r)
	wantKind(t, err, kind.SSECPartMismatch)
}
