package census

import (
	"math/rand/v2"
	"testing"

	"holdfast/erasure"
)

// TestCorruptShardIsIdentified corrupts each shard in turn. The stripe must be consistent only when
// that shard is excluded.
func TestCorruptShardIsIdentified(t *testing.T) {
	scheme := erasure.Scheme{K: 4, M: 2}
	codec, err := erasure.NewCodec(scheme)
	if err != nil {
		t.Fatal(err)
	}
	blocks := make([][]byte, scheme.Shards())
	for i := range blocks {
		blocks[i] = make([]byte, 100)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(blocks[i])
	}
	if err := codec.Encode(blocks); err != nil {
		t.Fatal(err)
	}
	check := func(wrong int, want bool) {
		t.Helper()
		if ok, err := isConsistent(codec, scheme, blocks, wrong); ok != want || err != nil {
			t.Errorf("without shard %d: %v, %v", wrong, ok, err)
		}
	}
	check(-1, true)
	for i := range blocks {
		blocks[i][50]++
		check(-1, false)
		for other := range blocks {
			check(other, other == i)
		}
		blocks[i][50]--
	}
}
