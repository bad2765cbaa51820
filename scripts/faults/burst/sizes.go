package burst

import (
	"math/rand/v2"
	"slices"

	"holdfast/erasure"
)

// Object sizes, in bytes, at which the server switches to a different code path. Package erasure
// defines additional thresholds.
const (
	inlineLimit        = 8 << 10   // largest object stored inline in the metadata
	maxCopiedBlockSize = 32 << 10  // largest block that is copied when sent to another node
	minFileShardSize   = 256 << 10 // smallest shard that gets its own file
	sealedChunk        = 64 << 10  // plaintext bytes per encrypted chunk
	sealOverhead       = erasure.SealedChunk - sealedChunk
)

// sizeBoundaries returns the object sizes at which the server switches to a different code path, in
// ascending order. k is the number of data shards.
func sizeBoundaries(k int) []int64 {
	stripe := k * erasure.BlockLen(k)
	stored := []int{
		0, 1, inlineLimit, erasure.SealedChunk, k * maxCopiedBlockSize, erasure.BlockLen(k), k * minFileShardSize,
		stripe, k * erasure.LongBlockLen(k), 3 * stripe, 3 * k * erasure.LongBlockLen(k),
	}
	var all []int64
	for _, n := range stored {
		chunks := (n + erasure.SealedChunk - 1) / erasure.SealedChunk
		all = append(all, int64(n), int64(max(0, n-chunks*sealOverhead))) // without and with encryption overhead
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// randomSize returns a size that is either within one byte of a boundary or anywhere between two
// boundaries. Small sizes are more likely.
func randomSize(r *rand.Rand, boundaries []int64) int64 {
	i := min(r.IntN(len(boundaries)), r.IntN(len(boundaries)), r.IntN(len(boundaries)))
	if i > 0 && r.IntN(4) == 0 {
		return boundaries[i-1] + r.Int64N(boundaries[i]-boundaries[i-1])
	}
	return max(0, boundaries[i]+r.Int64N(3)-1)
}
