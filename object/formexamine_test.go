package object

import (
	"bytes"
	"context"
	"reflect"
	"testing"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/nodetest"
	"holdfast/proto/metapb"
)

// TestExamineOfAFormWithoutATail: the body of a browser's form may end where its sure length does. The object has one part then, whose ETag
// is no MD5 either.
func TestExamineOfAFormWithoutATail(t *testing.T) {
	s := newStore(t)
	body := s.bytes(300_000)
	_, err := s.PutWithTail(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body))},
		func() ([]byte, error) { return nil, nil })
	must(t, err)
	if all := s.examineAll(); all != (Examined{Read: 1}) {
		t.Errorf("a sound object: %+v", all)
	}
}

// forged is which shards of a part are stored wrong, by the index of the part.
type forged map[int][]int

// forgeParts gives shards of the object "k" wrong bytes with right checksums, and has their data doubted, as a scrub does. It returns a
// function that reports which shards still differ from those that were written.
func (s *store) forgeParts(wrong forged) (left func() forged) {
	s.t.Helper()
	f, err := s.find(s.t.Context(), "b", "k", "", nil, &metapb.GetVersion{}, false)
	must(s.t, err)
	refs, written := map[int]fanout.Ref{}, map[[2]int][]byte{}
	block := func(ctx context.Context, part, shard int) []byte {
		b := node.AllocBlock(refs[part].Layout.BlockSize(0))
		_, err := s.drives[shard].ReadBlock(ctx, refs[part].Layout.Spec(refs[part].Data, shard), 0, 0, b)
		must(s.t, err)
		return b
	}
	for part, shards := range wrong {
		refs[part], err = refOf(f.manifest.Parts[part])
		must(s.t, err)
		for shard := range s.drives {
			written[[2]int{part, shard}] = block(s.t.Context(), part, shard)
		}
		for _, shard := range shards {
			if !s.drives[shard].(*nodetest.Drive).Forge(node.Shard{Data: refs[part].Data, Index: uint8(shard)}, 0) {
				s.t.Fatalf("no shard %d of part %d", shard, part)
			}
		}
		s.Doubt([]id.Data{refs[part].Data})
	}
	return func() forged {
		differ := forged{}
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

// putForm stores the object "k" as a browser's form does, with a tail of so many bytes.
func (s *store) putForm(r PutRequest, tail int) []byte {
	s.t.Helper()
	const sure = 40_000
	body := s.bytes(sure + tail)
	r.Bucket, r.Key, r.Body, r.Size = "b", "k", bytes.NewReader(body[:sure]), sure
	_, err := s.PutWithTail(s.t.Context(), r, func() ([]byte, error) { return body[sure:], nil })
	must(s.t, err)
	return body
}

// TestExamineHealsAForm: the MD5 of the whole, or the tags of a sealed one, find the wrong shards in both of its parts.
func TestExamineHealsAForm(t *testing.T) {
	for name, c := range map[string]struct {
		way   string
		tail  int
		wrong forged
	}{
		"one data shard":          {"plain", 1000, forged{0: {1}}},
		"two data shards":         {"plain", 1000, forged{0: {0, 1}}},
		"parity alone":            {"plain", 1000, forged{0: {4, 5}}},
		"no tail":                 {"plain", 0, forged{0: {0, 1}}},
		"shards of the tail":      {"plain", 20_000, forged{1: {1, 4}}},
		"parity of the tail":      {"plain", 20_000, forged{1: {4, 5}}},
		"other shards in each":    {"plain", 20_000, forged{0: {0, 1}, 1: {2, 5}}},
		"a majority in one":       {"plain", 20_000, forged{0: {3}, 1: {0, 2}}},
		"both parts with SSE-S3":  {"SSE-S3", 20_000, forged{0: {0, 1}, 1: {4, 5}}},
		"both parts with SSE-KMS": {"SSE-KMS", 20_000, forged{0: {4, 5}, 1: {2, 3}}},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T) {
				s := newStore(t)
				must(t, s.withKeys().Create(t.Context(), "mine"))
				s.putForm(ways(t)[c.way], c.tail)
				left := s.forgeParts(c.wrong)
				if x := s.examineAll(); x != (Examined{Read: 1}) || len(left()) > 0 {
					t.Errorf("%+v; wrong shards by part: %v", x, left())
				}
			})
		})
	}
}

// TestExamineLeavesALostFormAlone: if no combination has the MD5, it is reported and no shard is written.
func TestExamineLeavesALostFormAlone(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newStore(t)
		s.putForm(PutRequest{}, 20_000)
		wrong := forged{0: {0, 1}, 1: {0, 1, 2}}
		left := s.forgeParts(wrong)
		if x := s.examineAll(); x != (Examined{Damaged: 1}) || !reflect.DeepEqual(left(), wrong) {
			t.Errorf("%+v; wrong shards by part: %v", x, left())
		}
	})
}

// TestFailedReadHealsAForm, so that the client's next attempt succeeds.
func TestFailedReadHealsAForm(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newStore(t)
		body := s.putForm(PutRequest{}, 1000)
		s.forgeParts(forged{0: {0, 1}})
		_, _, err := s.get(GetRequest{Key: "k"})
		wantKind(t, err, kind.Damaged)
		if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, body) {
			t.Errorf("the second read: %d of %d bytes, %v", len(got), len(body), err)
		}
	})
}
