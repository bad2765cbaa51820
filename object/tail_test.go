package object

import (
	"bytes"
	"crypto/md5" //nolint:gosec // the ETag is MD5 by definition
	"encoding/hex"
	"errors"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// An object stored with PutWithTail can be read and copied like any other.
func TestBodyWithTailIsOneObject(t *testing.T) {
	s := newStore(t)
	for name, c := range map[string]*seal.CustomerKey{"plain": nil, "sealed": newCustomerKey(t, 7)} {
		for _, tail := range []int{0, 1, 9000, 70_000} {
			body := s.randomBytes(300_000 + tail)
			rest := func() ([]byte, error) { return body[300_000:], nil }
			res, err := s.PutWithTail(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body[:300_000]), Size: 300_000, Customer: c,
				Checksum: newChecksumRequest(metapb.Checksum_SHA256), Attributes: Attributes{Tags: "a=1"}}, rest)
			must(t, err)
			if sum := md5.Sum(body); c == nil && res.ETag != hex.EncodeToString(sum[:]) { //nolint:gosec // see above
				t.Errorf("%s, tail of %d: ETag %s", name, tail, res.ETag)
			}
			got, rd, err := s.get(GetRequest{Bucket: "b", Key: "k", Customer: c, Checksums: true})
			must(t, err)
			if !bytes.Equal(got, body) || rd.Size != int64(len(body)) || rd.Parts != 0 || rd.Tags != "a=1" || rd.Checksum == nil || rd.Checksum.Value != res.Checksum.Value {
				t.Errorf("%s, tail of %d: %d bytes, %+v", name, tail, len(got), rd.Info)
			}
			if tail > 0 {
				got, _, err = s.get(GetRequest{Bucket: "b", Key: "k", Customer: c, Range: &Range{First: 299_990, Last: 300_000}})
				must(t, err)
				if !bytes.Equal(got, body[299_990:300_001]) {
					t.Errorf("%s, tail of %d: a range over both parts differs", name, tail)
				}
			}
			copied, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "k", Customer: c}, Bucket: "b", Key: "copy"})
			must(t, err)
			if sum := md5.Sum(body); copied.ETag != hex.EncodeToString(sum[:]) { //nolint:gosec // see above
				t.Errorf("%s, tail of %d: the copy differs", name, tail)
			}
		}
	}
}

func TestRejectedTailLeavesNoShards(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		refused := errors.New("too long by the policy")
		body := s.randomBytes(300_000)
		before := s.countShards()
		for name, row := range map[string]struct {
			md5  []byte
			tail func() ([]byte, error)
			want func(error) bool
		}{
			"tail":   {nil, func() ([]byte, error) { return nil, refused }, func(err error) bool { return errors.Is(err, refused) }},
			"claim":  {make([]byte, 16), func() ([]byte, error) { return s.randomBytes(50_000), nil }, func(err error) bool { return kind.Is(err, kind.BadDigest) }},
			"length": {nil, func() ([]byte, error) { return []byte("x"), nil }, func(err error) bool { return kind.Is(err, kind.IncompleteBody) }},
		} {
			r := PutRequest{Bucket: "b", Key: name, Body: bytes.NewReader(body), Size: int64(len(body)), ContentMD5: row.md5}
			if name == "length" {
				r.Size++
			}
			if _, err := s.PutWithTail(t.Context(), r, row.tail); !row.want(err) {
				t.Errorf("%s: %v", name, err)
			}
			if n := s.countShards(); n != before {
				t.Errorf("%s: %d shards are left", name, n-before)
			}
		}
	})
}
