package erasure

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"holdfast/node/sketch"
)

// TestSketchesIdentifyCorruptShards checks that 4 KiB sketches identify up to M/2 corrupt shards,
// regardless of which blocks are affected.
func TestSketchesIdentifyCorruptShards(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Scheme{K: rapid.IntRange(1, 12).Draw(t, "k"), M: rapid.IntRange(2, 4).Draw(t, "m")}
		sizes := rapid.SliceOfN(rapid.SampledFrom([]int{1, 100, sketch.Len, 3*sketch.Len + 17, SealedChunk}), 1, 3).Draw(t, "blocks")
		wrong := rapid.SliceOfNDistinct(rapid.IntRange(0, s.Shards()-1), 0, s.M/2, rapid.ID).Draw(t, "wrong")
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		codec, err := NewCodec(s)
		if err != nil {
			t.Fatal(err)
		}
		sketches := make([]*sketch.Sketch, s.Shards())
		for i := range sketches {
			sketches[i] = sketch.New(99)
		}
		for n, size := range sizes {
			blocks := randomStripe(t, codec, rng, size)
			for _, i := range wrong {
				if n == i%len(sizes) { // corrupt one block per shard, from a random offset to its end
					for at := rng.IntN(size); at < size; at++ {
						blocks[i][at] ^= byte(1 + rng.IntN(255))
					}
				}
			}
			for i := range blocks {
				sketches[i].Add(blocks[i])
			}
		}
		all := make([][]byte, len(sketches))
		for i := range all {
			all[i] = sketches[i].Bytes()
		}
		slices.Sort(wrong)
		if got, err := codec.FindCorruptBlocks(all); err != nil || !slices.Equal(got, wrong) {
			t.Fatalf("%s: corrupted shards %v, but got %v, %v", s, wrong, got, err)
		}
	})
}

type failer interface{ Fatal(args ...any) }

func randomStripe(t failer, codec *Codec, rng *rand.Rand, size int) [][]byte {
	blocks := make([][]byte, codec.scheme.Shards())
	for i := range blocks {
		blocks[i] = make([]byte, size)
		for at := range blocks[i] {
			blocks[i][at] = byte(rng.Uint32())
		}
	}
	if err := codec.Encode(blocks); err != nil {
		t.Fatal(err)
	}
	return blocks
}

// TestFindCorruptBlocksDoesNotGuess checks that no block is reported if the result is ambiguous or
// there are too few blocks to compare.
func TestFindCorruptBlocksDoesNotGuess(t *testing.T) {
	codec, err := NewCodec(Scheme{K: 4, M: 2})
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		missing, wrong []int
		named          []int
		err            error
	}{
		{nil, []int{5}, []int{5}, nil},
		{nil, []int{0, 5}, nil, ErrInconsistentShards},
		{[]int{1}, []int{0}, nil, ErrInconsistentShards},
		{[]int{1}, nil, nil, nil},
		{[]int{1, 2}, []int{0}, nil, nil}, // only K blocks remain, so there is nothing to compare
		{[]int{1, 2, 3}, nil, nil, nil},
	} {
		blocks := randomStripe(t, codec, rng, 100)
		for _, i := range c.wrong {
			blocks[i] = randomStripe(t, codec, rng, 100)[i]
		}
		for _, i := range c.missing {
			blocks[i] = nil
		}
		if got, err := codec.FindCorruptBlocks(blocks); !slices.Equal(got, c.named) || !errors.Is(err, c.err) {
			t.Errorf("missing %v, corrupt %v: got %v, %v", c.missing, c.wrong, got, err)
		}
	}
}
