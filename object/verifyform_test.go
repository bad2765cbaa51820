package object

import (
	"bytes"
	"context"
	"reflect"
	"testing"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// TestVerifyFormUploadWithEmptyTail covers a form upload that ends exactly at its minimum length.
// The object then has a single part whose ETag is not an MD5.
func TestVerifyFormUploadWithEmptyTail(t *testing.T) {
	s := newStore(t)
	body := s.randomBytes(300_000)
	_, err := s.PutWithTail(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body))},
		func() ([]byte, error) { return nil, nil })
	must(t, err)
	if all := s.verifyAllGroups(); all != (VerifyStats{Read: 1}) {
		t.Errorf("stats for an intact object: %+v", all)
	}
}

// corruptShards lists the corrupt shards of each part, keyed by part index.
type corruptShards map[int][]int

// corruptParts corrupts shards of object "k" while keeping their checksums valid, and marks the
// data as suspect, as a scrub would. The returned function reports which shards still differ from
// the original.
func (s *testStore) corruptParts(corrupt corruptShards) (stillCorrupt func() corruptShards) {
	s.t.Helper()
	f, err := s.findVersion(s.t.Context(), "b", "k", "", nil, &metapb.GetVersion{}, needBytes)
	must(s.t, err)
	refs, written := map[int]fanout.Ref{}, map[[2]int][]byte{}
	block := func(ctx context.Context, part, shard int) []byte {
		b := node.AllocBlock(refs[part].Layout.BlockSize(0))
		_, err := s.drives[shard].ReadBlock(ctx, refs[part].Layout.Spec(refs[part].Data, shard), 0, 0, b)
		must(s.t, err)
		return b
	}
	for part, shards := range corrupt {
		refs[part], err = shardRefForPart(f.manifest.Parts[part])
		must(s.t, err)
		for shard := range s.drives {
			written[[2]int{part, shard}] = block(s.t.Context(), part, shard)
		}
		for _, shard := range shards {
			if !s.drives[shard].(*nodetest.Drive).ForgeBlock(node.Shard{Data: refs[part].Data, Index: uint8(shard)}, 0) {
				s.t.Fatalf("no shard %d of part %d", shard, part)
			}
		}
		s.MarkSuspect([]id.Data{refs[part].Data})
	}
	return func() corruptShards {
		differ := corruptShards{}
		for part := range refs {
			for shard := range s.drives {
				if !bytes.Equal(block(s.t.Context(), part, shard), written[[2]int{part, shard}]) {
					differ[part] = append(differ[part], shard)
				}
			}
		}
		return differ
	}
}

// putForm stores object "k" as a browser form upload with a tail of the given length.
func (s *testStore) putForm(r PutRequest, tail int) []byte {
	s.t.Helper()
	const sure = 40_000
	body := s.randomBytes(sure + tail)
	r.Bucket, r.Key, r.Body, r.Size = "b", "k", bytes.NewReader(body[:sure]), sure
	_, err := s.PutWithTail(s.t.Context(), r, func() ([]byte, error) { return body[sure:], nil })
	must(s.t, err)
	return body
}

// TestVerifyRepairsFormUpload checks that the object's MD5 or authentication tags identify the
// corrupt shards in both of its parts.
func TestVerifyRepairsFormUpload(t *testing.T) {
	for name, c := range map[string]struct {
		way   string
		tail  int
		wrong corruptShards
	}{
		"one data shard":          {"plain", 1000, corruptShards{0: {1}}},
		"two data shards":         {"plain", 1000, corruptShards{0: {0, 1}}},
		"parity alone":            {"plain", 1000, corruptShards{0: {4, 5}}},
		"no tail":                 {"plain", 0, corruptShards{0: {0, 1}}},
		"shards of the tail":      {"plain", 20_000, corruptShards{1: {1, 4}}},
		"parity of the tail":      {"plain", 20_000, corruptShards{1: {4, 5}}},
		"other shards in each":    {"plain", 20_000, corruptShards{0: {0, 1}, 1: {2, 5}}},
		"a majority in one":       {"plain", 20_000, corruptShards{0: {3}, 1: {0, 2}}},
		"both parts with SSE-S3":  {"SSE-S3", 20_000, corruptShards{0: {0, 1}, 1: {4, 5}}},
		"both parts with SSE-KMS": {"SSE-KMS", 20_000, corruptShards{0: {4, 5}, 1: {2, 3}}},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				s := newStore(t)
				must(t, s.enableKMS().Create(t.Context(), "mine"))
				s.putForm(encryptionModes(t)[c.way], c.tail)
				left := s.corruptParts(c.wrong)
				if x := s.verifyAllGroups(); x != (VerifyStats{Read: 1}) || len(left()) > 0 {
					t.Errorf("%+v; corrupt shards by part: %v", x, left())
				}
			})
		})
	}
}

// TestVerifyDoesNotModifyUnrecoverableFormUpload checks that if no combination of shards matches
// the MD5, the object is reported as corrupt and no shard is rewritten.
func TestVerifyDoesNotModifyUnrecoverableFormUpload(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.putForm(PutRequest{}, 20_000)
		wrong := corruptShards{0: {0, 1}, 1: {0, 1, 2}}
		left := s.corruptParts(wrong)
		if x := s.verifyAllGroups(); x != (VerifyStats{Damaged: 1}) || !reflect.DeepEqual(left(), wrong) {
			t.Errorf("%+v; corrupt shards by part: %v", x, left())
		}
	})
}

// TestFailedReadRepairsFormUpload checks that the client's retry succeeds after a checksum
// mismatch.
func TestFailedReadRepairsFormUpload(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		body := s.putForm(PutRequest{}, 1000)
		s.corruptParts(corruptShards{0: {0, 1}})
		_, _, err := s.get(GetRequest{Key: "k"})
		wantKind(t, err, kind.Corrupt)
		if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, body) {
			t.Errorf("the second read: %d of %d bytes, %v", len(got), len(body), err)
		}
	})
}
