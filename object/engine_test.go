package object

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// boundarySizes lists object sizes around the inline limit and the chunk, block and stripe
// boundaries.
var boundarySizes = []int{0, 1, 8175, 8176, 8177, 8192, 8193, 65535, 65536, 65537, 262143, 262144, 262145, 1048576, 1048577, 3_000_000}

func TestPutGetRoundTrip(t *testing.T) {
	s := newStore(t)
	for _, c := range []*seal.CustomerKey{nil, newCustomerKey(t, 1)} {
		for _, n := range boundarySizes {
			key := fmt.Sprintf("k%d-%t", n, c != nil)
			body := s.randomBytes(n)
			s.put(key, body, c)
			got, r, err := s.get(GetRequest{Key: key, Customer: c})
			must(t, err)
			if !bytes.Equal(got, body) || r.Size != int64(n) {
				t.Fatalf("%s: %d bytes differ from the %d written", key, len(got), n)
			}
			for range 8 {
				if n == 0 {
					break
				}
				first := s.rand.IntN(n)
				last := first + s.rand.IntN(n-first)
				got, r, err := s.get(GetRequest{Key: key, Customer: c, Range: &Range{First: int64(first), Last: int64(last)}})
				must(t, err)
				if !bytes.Equal(got, body[first:last+1]) || !r.Ranged {
					t.Fatalf("%s: range %d-%d is wrong", key, first, last)
				}
			}
		}
	}
}

func TestFailedWriteLeavesNothing(t *testing.T) {
	s := newStore(t)
	body := s.randomBytes(2_000_001)
	lost := errors.New("connection reset")
	badSignature := kind.New(kind.SignatureMismatch, "the tenth chunk")
	for _, c := range []*seal.CustomerKey{nil, newCustomerKey(t, 1)} {
		for _, size := range []int{100, 20_000, 2_000_000} {
			b := body[:size]
			for name, r := range map[string]struct {
				req  PutRequest
				kind kind.Kind
			}{
				"short body":       {PutRequest{Body: bytes.NewReader(b[:size-1])}, kind.IncompleteBody},
				"client vanishes":  {PutRequest{Body: failingReader{bytes.NewReader(b[:size/2]), lost}}, kind.IncompleteBody},
				"bad last chunk":   {PutRequest{Body: failingReader{bytes.NewReader(b), badSignature}}, kind.SignatureMismatch},
				"wrong MD5":        {PutRequest{Body: bytes.NewReader(b), ContentMD5: make([]byte, 16)}, kind.BadDigest},
				"wrong checksum":   {PutRequest{Body: bytes.NewReader(b), Checksum: &Checksum{Algorithm: metapb.Checksum_CRC32C, Want: func() (string, error) { return "AAAAAA==", nil }}}, kind.BadDigest},
				"failed condition": {PutRequest{Body: bytes.NewReader(b), Condition: Condition{IfMatch: "0123"}}, kind.NoSuchKeyCondition},
				"longer body":      {PutRequest{Body: bytes.NewReader(body[:size+1])}, kind.InvalidRequest},
			} {
				r.req.Bucket, r.req.Key, r.req.Size, r.req.Customer = "b", "k", int64(size), c
				_, err := s.Put(t.Context(), r.req)
				if kind.Of(err) != r.kind || err == nil {
					t.Errorf("%s of %d bytes (sealed %t): got %v", name, size, c != nil, err)
				}
				if _, _, err := s.get(GetRequest{Key: "k", Customer: c}); !kind.Is(err, kind.NoSuchKey) {
					t.Errorf("%s: a version became visible: %v", name, err)
				}
				eventually(t, name+": its shards are gone", func() bool { return s.countShards() == 0 })
			}
		}
	}
}

func TestUnknownOutcomeKeepsShards(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.meta.FailCommands(func(cmd *metapb.Command) error {
			if cmd.GetPutVersion() != nil {
				return kind.New(kind.Timeout, "no answer")
			}
			return nil
		})
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(100_000)), Size: 100_000})
		wantKind(t, err, kind.Timeout)
		if n := s.countShards(); n != 6 {
			t.Fatalf("%d shards are left of a write that may have been committed, want 6", n)
		}
	})
}

func TestRewrapKeepsDataAndRejectsOldKey(t *testing.T) {
	s := newStore(t)
	old, fresh := newCustomerKey(t, 1), newCustomerKey(t, 2)
	for _, n := range []int{0, 100, 300_000} {
		key := fmt.Sprint("k", n)
		body := s.randomBytes(n)
		before := s.put(key, body, old)
		shards := s.countShards()
		res, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: key, Customer: old}, Bucket: "b", Key: key, Customer: fresh})
		must(t, err)
		if res.ETag != before.ETag {
			t.Errorf("the ETag changed from %s to %s", before.ETag, res.ETag)
		}
		if s.countShards() != shards {
			t.Errorf("%d shards before the rewrap, %d after", shards, s.countShards())
		}
		got, _, err := s.get(GetRequest{Key: key, Customer: fresh})
		must(t, err)
		if !bytes.Equal(got, body) {
			t.Error("the data changed after the rewrap")
		}
		_, _, err = s.get(GetRequest{Key: key, Customer: old})
		wantKind(t, err, kind.SSECWrongKey)
	}
}

func TestCopyBetweenPlainAndSealed(t *testing.T) {
	s := newStore(t)
	keys := []*seal.CustomerKey{nil, newCustomerKey(t, 1), newCustomerKey(t, 2)}
	for i, from := range keys {
		for j, to := range keys {
			for _, n := range []int{0, 5000, 500_000} {
				body := s.randomBytes(n)
				src, dst := fmt.Sprint("s", i, j, n), fmt.Sprint("d", i, j, n)
				s.put(src, body, from)
				_, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: src, Customer: from}, Bucket: "b", Key: dst, Customer: to})
				must(t, err)
				got, _, err := s.get(GetRequest{Key: dst, Customer: to})
				must(t, err)
				if !bytes.Equal(got, body) {
					t.Fatalf("copy %d → %d of %d bytes differs", i, j, n)
				}
			}
		}
	}
}

func TestSSECKeyIsCheckedBeforeConditions(t *testing.T) {
	s := newStore(t)
	c := newCustomerKey(t, 1)
	for _, n := range []int{0, 10, 100_000} {
		r := s.put("sealed", s.randomBytes(n), c)
		s.put("plain", s.randomBytes(n), nil)
		match := ReadCondition{IfNoneMatch: []string{r.ETag}}
		_, _, err := s.get(GetRequest{Key: "sealed", Customer: newCustomerKey(t, 2), Condition: match})
		wantKind(t, err, kind.SSECWrongKey)
		_, _, err = s.get(GetRequest{Key: "sealed", Condition: match})
		wantKind(t, err, kind.SSECRequired)
		_, _, err = s.get(GetRequest{Key: "plain", Customer: c})
		wantKind(t, err, kind.SSECNotApplicable)
		_, err = s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "sealed", Customer: newCustomerKey(t, 2)}, Bucket: "b", Key: "x"})
		wantKind(t, err, kind.SSECWrongKey)
	}
}

func TestEncryptedChecksumIsReturnedWithKey(t *testing.T) {
	s := newStore(t)
	c := newCustomerKey(t, 1)
	body := s.randomBytes(100_000)
	res, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body)), Customer: c,
		Checksum: &Checksum{Algorithm: metapb.Checksum_SHA256}})
	must(t, err)
	_, r, err := s.get(GetRequest{Key: "k", Customer: c})
	must(t, err)
	if r.Checksum == nil || *r.Checksum != *res.Checksum || r.Checksum.Value == "" {
		t.Fatalf("stored checksum %+v, written %+v", r.Checksum, res.Checksum)
	}
}

func TestDeleteBucketFailsWhenNotEmpty(t *testing.T) {
	s := newStore(t)
	s.put("k", []byte("x"), nil)
	wantKind(t, s.DeleteBucket(t.Context(), "b"), kind.BucketNotEmpty)
	s.put("k2", []byte("x"), nil) // the bucket still accepts writes
	for _, k := range []string{"k", "k2"} {
		_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: k})
		must(t, err)
	}
	_, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: "unfinished"})
	must(t, err)
	must(t, s.DeleteBucket(t.Context(), "b"))
	_, err = s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(nil)})
	wantKind(t, err, kind.NoSuchBucket)
	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
	s.put("k", []byte("y"), nil)
	wantKind(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}), kind.BucketOwnedByYou)
	wantKind(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "else"}), kind.BucketExists)
}

func TestExactReaderChecksEOFBeforeLastBytes(t *testing.T) {
	bad := errors.New("bad signature")
	r := &exactReader{src: failingReader{bytes.NewReader([]byte("abcd")), bad}, remaining: 4}
	b := make([]byte, 4)
	if n, err := io.ReadFull(r, b); n == 4 || !errors.Is(err, bad) {
		t.Fatalf("read %d bytes with error %v from a body that fails at EOF", n, err)
	}
}

// TestSmallWritesSucceedWithFullDrive checks that small objects are written as shards instead of
// inline while a drive is full. When all drives are full, writes fail with kind.Full and deletions
// still succeed.
func TestSmallWritesSucceedWithFullDrive(t *testing.T) {
	s := newStore(t)
	s.put("k", []byte("x"), nil)
	s.placer.full = true
	s.put("k1", []byte("small"), nil)
	if s.countShards() == 0 {
		t.Error("the object was inlined although a drive is full")
	}
	if body, _, err := s.get(GetRequest{Key: "k1"}); err != nil || string(body) != "small" {
		t.Errorf("read %q: %v", body, err)
	}
	s.placer.none = true
	_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k2", Body: bytes.NewReader([]byte("x")), Size: 1})
	wantKind(t, err, kind.Full)
	_, _, err = s.get(GetRequest{Key: "k"})
	must(t, err)
	_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
	must(t, err)
}
