package object

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

func (s *testStore) mustCreateUpload(key string, c *seal.CustomerKey, a metapb.Checksum_Algorithm, typ metapb.Checksum_Type) string {
	s.t.Helper()
	u, err := s.CreateUpload(s.t.Context(), CreateUploadRequest{Bucket: "b", Key: key, Customer: c, ChecksumAlgorithm: a, ChecksumType: typ})
	must(s.t, err)
	return u.UploadID
}

func (s *testStore) mustUploadPart(key, upload string, number int, body []byte, c *seal.CustomerKey) CompletePart {
	s.t.Helper()
	p, err := s.PutPart(s.t.Context(), PartRequest{Bucket: "b", Key: key, UploadID: upload, Number: number,
		Body: bytes.NewReader(body), Size: int64(len(body)), Customer: c})
	must(s.t, err)
	return CompletePart{Number: number, ETag: p.ETag}
}

// uploadPartWithChecksum uploads a part and returns a CompletePart that includes the checksum from
// the response.
func (s *testStore) uploadPartWithChecksum(r PartRequest, body []byte) CompletePart {
	s.t.Helper()
	r.Bucket, r.Body, r.Size = "b", bytes.NewReader(body), int64(len(body))
	p, err := s.PutPart(s.t.Context(), r)
	must(s.t, err)
	return CompletePart{Number: r.Number, ETag: p.ETag, ChecksumAlgorithm: p.Checksum.Algorithm, Checksum: p.Checksum.Value}
}

func TestPartsUploadedOutOfOrder(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for _, c := range []*seal.CustomerKey{nil, newCustomerKey(t, 1)} {
		bodies := [][]byte{s.randomBytes(MinPartSize), s.randomBytes(MinPartSize + 12345), s.randomBytes(777)}
		up := s.mustCreateUpload("k", c, metapb.Checksum_NONE, metapb.Checksum_UNSET)
		var parts []CompletePart
		var sums []byte
		for _, i := range []int{2, 0, 1} {
			s.mustUploadPart("k", up, 10*i+1, s.randomBytes(MinPartSize), c) // replaced by the next upload
			parts = append(parts, s.mustUploadPart("k", up, 10*i+1, bodies[i], c))
		}
		slices.SortFunc(parts, func(a, b CompletePart) int { return a.Number - b.Number })
		res, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: parts})
		must(t, err)
		if !strings.HasSuffix(res.ETag, "-3") {
			t.Errorf("ETag %s does not end in -3", res.ETag)
		}
		for _, b := range bodies {
			sum := md5.Sum(b)
			sums = append(sums, sum[:]...)
		}
		if want := fmt.Sprintf("%x-3", md5.Sum(sums)); (c == nil) != (res.ETag == want) {
			t.Errorf("sealed %t: ETag %s, MD5 of MD5s %s", c != nil, res.ETag, want)
		}
		whole := slices.Concat(bodies...)
		got, r, err := s.get(GetRequest{Key: "k", Customer: c})
		must(t, err)
		if !bytes.Equal(got, whole) || r.Parts != 3 {
			t.Fatalf("the object differs from its parts")
		}
		at := int64(MinPartSize - 10)
		got, _, err = s.get(GetRequest{Key: "k", Customer: c, Range: &Range{First: at, Last: at + MinPartSize + 13000}})
		must(t, err)
		if !bytes.Equal(got, whole[at:at+MinPartSize+13001]) {
			t.Fatal("a range over three parts is wrong")
		}
		got, _, err = s.get(GetRequest{Key: "k", Customer: c, PartNumber: 11})
		must(t, err)
		if !bytes.Equal(got, bodies[1]) {
			t.Fatal("part 11 is wrong")
		}
	}
}

func TestUploadChecksumsWithAndWithoutEncryption(t *testing.T) {
	s := newStore(t)
	for _, c := range []*seal.CustomerKey{nil, newCustomerKey(t, 1)} {
		for _, typ := range []metapb.Checksum_Type{metapb.Checksum_FULL_OBJECT, metapb.Checksum_COMPOSITE} {
			up := s.mustCreateUpload("k", c, metapb.Checksum_CRC32C, typ)
			a, b := s.randomBytes(MinPartSize), s.randomBytes(100)
			parts := []CompletePart{
				s.uploadPartWithChecksum(PartRequest{Key: "k", UploadID: up, Number: 1, Customer: c}, a),
				s.uploadPartWithChecksum(PartRequest{Key: "k", UploadID: up, Number: 2, Customer: c}, b),
			}
			if c != nil { // the key is required to compute the object checksum
				_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: parts})
				wantKind(t, err, kind.SSECPartRequired)
			}
			res, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: parts, Customer: c})
			must(t, err)
			_, r, err := s.get(GetRequest{Key: "k", Customer: c})
			must(t, err)
			h, ha, hb := metapb.Checksum_CRC32C.NewHash(), metapb.Checksum_CRC32C.NewHash(), metapb.Checksum_CRC32C.NewHash()
			h.Write(a)
			h.Write(b)
			ha.Write(a)
			hb.Write(b)
			want := formatChecksum(h.Sum(nil), typ, 0)
			if typ == metapb.Checksum_COMPOSITE {
				want = formatChecksum(compositeChecksum(metapb.Checksum_CRC32C, [][]byte{ha.Sum(nil), hb.Sum(nil)}), typ, 2)
			}
			if res.Checksum == nil || res.Checksum.Value != want || r.Checksum == nil || r.Checksum.Value != want {
				t.Errorf("sealed %t, %s: answered %+v, stored %+v, want %s", c != nil, typ, res.Checksum, r.Checksum, want)
			}
			second := ChecksumValue{metapb.Checksum_CRC32C, typ, formatChecksum(hb.Sum(nil), metapb.Checksum_FULL_OBJECT, 0)}
			_, r, err = s.get(GetRequest{Key: "k", Customer: c, PartNumber: 2})
			must(t, err)
			if r.Checksum == nil || *r.Checksum != second {
				t.Errorf("sealed %t, %s: part 2 has %+v, want %+v", c != nil, typ, r.Checksum, second)
			}
			all, err := s.Head(t.Context(), GetRequest{Bucket: "b", Key: "k", Customer: c, WithParts: true})
			must(t, err)
			if len(all.PartList) != 2 || all.PartList[0].Size != MinPartSize || all.PartList[1].Number != 2 || *all.PartList[1].Checksum != second || all.Checksum.Value != want {
				t.Errorf("sealed %t, %s: parts %+v", c != nil, typ, all.PartList)
			}
		}
	}
}

func TestPartKeyMustMatchUploadKey(t *testing.T) {
	s := newStore(t)
	put := func(up string, c *seal.CustomerKey) error {
		_, err := s.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "k", UploadID: up, Number: 1, Body: strings.NewReader("x"), Size: 1, Customer: c})
		return err
	}
	sealed := s.mustCreateUpload("k", newCustomerKey(t, 1), metapb.Checksum_NONE, metapb.Checksum_UNSET)
	plain := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	wantKind(t, put(sealed, nil), kind.SSECPartRequired)
	wantKind(t, put(sealed, newCustomerKey(t, 2)), kind.SSECPartMismatch)
	wantKind(t, put(plain, newCustomerKey(t, 1)), kind.SSECPartRequired)
	must(t, put(sealed, newCustomerKey(t, 1)))
}

func TestCompleteRejectsInvalidPartList(t *testing.T) {
	s := newStore(t)
	up := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	one, two := s.mustUploadPart("k", up, 1, s.randomBytes(100), nil), s.mustUploadPart("k", up, 2, s.randomBytes(100), nil)
	complete := func(parts ...CompletePart) error {
		_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: parts})
		return err
	}
	wantKind(t, complete(two, one), kind.InvalidPartOrder)
	wantKind(t, complete(one, two), kind.EntityTooSmall)
	wantKind(t, complete(CompletePart{Number: 1, ETag: two.ETag}), kind.InvalidPart)
	wantKind(t, complete(CompletePart{Number: 3, ETag: one.ETag}), kind.InvalidPart)
	must(t, complete(two))
	wantKind(t, s.AbortUpload(t.Context(), "b", "k", up), kind.NoSuchUpload)
}

func TestRepeatedAbortSucceeds(t *testing.T) {
	s := newStore(t)
	up := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	part := s.mustUploadPart("k", up, 1, s.randomBytes(100), nil)
	wantKind(t, s.AbortUpload(t.Context(), "b", "other", up), kind.NoSuchUpload)
	for range 3 {
		must(t, s.AbortUpload(t.Context(), "b", "k", up))
	}
	_, err := s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: up, Parts: []CompletePart{part}})
	wantKind(t, err, kind.NoSuchUpload)
	for _, unknown := range []string{"unknown", "ff" + up[2:]} {
		wantKind(t, s.AbortUpload(t.Context(), "b", "k", unknown), kind.NoSuchUpload)
	}
}

// TestUploadsOfOneKeyAreListedByTime checks that, as in S3, the uploads of a key are listed in
// creation order across pages.
func TestUploadsOfOneKeyAreListedByTime(t *testing.T) {
	s := newStore(t)
	clock := time.UnixMilli(1_800_000_000_000)
	s.cfg.Now = func() time.Time { return clock }
	var began, listed []string
	for range 12 {
		clock = clock.Add(time.Millisecond)
		began = append(began, s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET))
	}
	r := ListUploadsRequest{Bucket: "b", Limit: 5}
	for more := true; more; {
		page, err := s.ListUploads(t.Context(), r)
		must(t, err)
		for _, u := range page.Entries {
			listed = append(listed, u.UploadID)
			r.KeyAfter, r.UploadAfter = u.Key, u.UploadID
		}
		more = page.More
	}
	if !slices.Equal(listed, began) {
		t.Errorf("got order\n%q\nwant\n%q", listed, began)
	}
}

func TestUploadEncryptionOutlivesCompletion(t *testing.T) {
	s := newStore(t)
	must(t, s.enableKMS().Create(t.Context(), "mine"))
	for key, mode := range encryptionModes(t) {
		up, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: key, Customer: mode.Customer, SSE: mode.SSE})
		must(t, err)
		part := s.mustUploadPart(key, up.UploadID, 1, s.randomBytes(100), mode.Customer)
		for range 2 {
			sse, isSSEC, err := s.UploadEncryption(t.Context(), "b", key, up.UploadID)
			if err != nil || sse.Method != mode.SSE.Method || sse.KeyID != up.SSE.KeyID || isSSEC != (mode.Customer != nil) {
				t.Errorf("%s: got %+v, %t, %v", key, sse, isSSEC, err)
			}
			_, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: key, UploadID: up.UploadID, Parts: []CompletePart{part}})
			must(t, err)
		}
		_, _, err = s.UploadEncryption(t.Context(), "b", "another key", up.UploadID)
		wantKind(t, err, kind.NoSuchUpload)
	}
}
