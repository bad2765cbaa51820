package erasure

import (
	"fmt"

	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// SealedChunk is the length of an encrypted chunk in bytes. Every block length is a multiple of it.
// The value is duplicated from package seal, which this package must not import. A test in package
// seal checks that the two values match.
const SealedChunk = 64<<10 + 16

const (
	// targetChunksPerStripe is the preferred number of data chunks in a stripe. The resulting 1 MiB
	// stripes are large enough to keep the per-stripe overhead low, and small enough for 96 of them
	// to be in flight.
	targetChunksPerStripe = 16
	// minChunksPerBlock is the minimum number of chunks in a block. Smaller blocks are too
	// expensive. With 128 KiB blocks and a 6+2 scheme, the per-block overhead was an eighth of the
	// CPU time of Put and Get. Most of it was in transfers between nodes.
	minChunksPerBlock = 4
	// minChunksPerLongBlock is used instead of minChunksPerBlock when memory is plentiful. The
	// longer blocks reduce CPU time by about 10%.
	minChunksPerLongBlock = 8
)

// BlockLen returns the length in bytes of a full block for a scheme with k data shards.
func BlockLen(k int) int { return max(minChunksPerBlock, targetChunksPerStripe/k) * SealedChunk }

// LongBlockLen is like BlockLen but returns a length of at least minChunksPerLongBlock chunks.
// Longer blocks use more memory but less CPU time per byte.
func LongBlockLen(k int) int { return max(BlockLen(k), minChunksPerLongBlock*SealedChunk) }

// Layout describes how a piece of data is divided into stripes and blocks. Its methods implement
// the formulas in the package documentation. Offsets refer to the unencoded data.
type Layout struct {
	Scheme
	BlockLen int   // block length in a full stripe, in bytes
	Length   int64 // data length in bytes
	// Generation is part of the names of the shards. It is 0 unless the data has been re-encoded.
	Generation uint16
}

// FromProto converts a stored layout to a Layout and validates it.
func FromProto(p *metapb.Layout) (Layout, error) {
	l := Layout{
		Scheme:   Scheme{K: int(p.GetK()), M: int(p.GetM())},
		BlockLen: int(p.GetBlockLen()), Length: int64(p.GetLength()), Generation: uint16(p.GetGeneration()),
	}
	return l, l.Validate()
}

// Proto returns the stored form of the layout.
func (l Layout) Proto() *metapb.Layout {
	return &metapb.Layout{K: uint32(l.K), M: uint32(l.M), BlockLen: uint32(l.BlockLen), Length: uint64(l.Length), Generation: uint32(l.Generation)}
}

// Validate returns an error if the scheme, block length or data length is out of range.
func (l Layout) Validate() error {
	if err := l.Scheme.Validate(); err != nil {
		return err
	}
	if l.BlockLen < 1 || l.BlockLen > node.MaxBlockLen || l.Length < 0 {
		return fmt.Errorf("erasure: invalid layout: scheme %s, block length %d, data length %d", l.Scheme, l.BlockLen, l.Length)
	}
	return nil
}

// StripeLen returns the number of data bytes in a full stripe.
func (l Layout) StripeLen() int64 { return int64(l.K) * int64(l.BlockLen) }

// Stripes returns the number of stripes, which is also the number of blocks per shard.
func (l Layout) Stripes() int { return int((l.Length + l.StripeLen() - 1) / l.StripeLen()) }

// StripeData returns the number of data bytes in stripe n.
func (l Layout) StripeData(n int) int {
	return int(min(l.StripeLen(), l.Length-int64(n)*l.StripeLen()))
}

// BlockSize returns the size in bytes of each block of stripe n.
func (l Layout) BlockSize(n int) int { return (l.StripeData(n) + l.K - 1) / l.K }

// ShardLen returns the length of each shard in bytes.
func (l Layout) ShardLen() int64 {
	rest := l.Length % l.StripeLen()
	return l.Length/l.StripeLen()*int64(l.BlockLen) + (rest+int64(l.K)-1)/int64(l.K)
}

// Stripe returns the index of the stripe that contains offset off.
func (l Layout) Stripe(off int64) int { return int(off / l.StripeLen()) }

// Span locates the data range [off, end) in one data block of a stripe. It returns the overlapping
// part as the range [from, to) within that block, excluding padding. If there is no overlap, the
// range is empty.
func (l Layout) Span(stripe, block int, off, end int64) (from, to int) {
	start := int64(stripe) * l.StripeLen()
	size := l.BlockSize(stripe)
	stop := min(end-start, int64(l.StripeData(stripe)))
	blockStart := int64(block) * int64(size)
	first := max(off-start, blockStart)
	last := min(stop, blockStart+int64(size))
	if first >= last {
		return 0, 0
	}
	return int(first - blockStart), int(last - blockStart)
}

// Shard returns the name of shard i.
func (l Layout) Shard(data id.Data, i int) node.Shard {
	return node.Shard{Data: data.WithGeneration(l.Generation), Index: uint8(i)}
}

// Spec returns the node.Spec that describes shard i to a drive.
func (l Layout) Spec(data id.Data, i int) node.Spec {
	return node.Spec{
		Shard: l.Shard(data, i),
		K:     uint8(l.K), M: uint8(l.M), BlockLen: uint32(l.BlockLen), Length: uint64(l.ShardLen()),
	}
}
