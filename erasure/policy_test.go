package erasure

import (
	"testing"

	"pgregory.net/rapid"
)

func TestSmallDataKeepsParityWithBoundedOverhead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := rapid.IntRange(0, 8).Draw(t, "m")
		p := Policy{Scheme: Scheme{K: rapid.IntRange(1, 32-m).Draw(t, "k"), M: m}}
		length := rapid.Int64Range(1, 40*SealedChunk).Draw(t, "length")
		s := p.SchemeFor(length)
		shardLen := Layout{Scheme: s, BlockLen: BlockLen(s.K), Length: length}.ShardLen()
		switch {
		case s.M != m || s.K > p.Scheme.K || s.K < min(2, p.Scheme.K):
			t.Fatalf("scheme %s", s)
		case s != p.Scheme && shardLen > SealedChunk:
			t.Fatalf("%s has parity shards of %d bytes", s, shardLen)
		case s.K > 2 && shardLen < SealedChunk/2:
			t.Fatalf("%s has shards of only %d bytes", s, shardLen)
		case s != p.SchemeFor(int64(SizeClass(length))*SealedChunk):
			t.Fatal("the lengths of one size class have different schemes")
		case !p.Accepts(s, length) || !p.Accepts(p.Scheme, length):
			t.Fatal("new data would be re-encoded")
		case s != p.Scheme && (Policy{Scheme: p.Scheme, FullWidth: true}).Accepts(s, length):
			t.Fatal("small data would keep its extra space with FullWidth")
		}
	})
}
