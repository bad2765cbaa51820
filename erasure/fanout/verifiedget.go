package fanout

import (
	"context"
	"fmt"

	"holdfast/erasure"
	"holdfast/internal/kind"
)

// maxLateVerifiedReads limits the outstanding late reads on a drive. At this limit, GetVerified
// fails immediately. Unlike Get, it cannot skip a hung drive, so each attempt would add another
// blocked read.
const maxLateVerifiedReads = 16 * maxStuck

// GetVerified passes all of the data to sink in order, like Get. It bypasses the cache and reads
// every stored shard. A stripe reaches sink only if all of its stored blocks are readable and
// consistent, so the result matches every stored shard. If the blocks are inconsistent, the error
// wraps erasure.ErrInconsistentShards.
func (f *Fanout) GetVerified(ctx context.Context, ref Ref, sink func(b []byte) error) error {
	if err := ref.validate(); err != nil || ref.Layout.Length == 0 {
		return err
	}
	g, stop, err := f.newGetOp(ctx, ref)
	if err != nil {
		return err
	}
	defer stop()
	stored := 0
	for i, name := range ref.Drives {
		if name.IsZero() {
			continue
		}
		if s := &g.shards[i]; s.unusable || s.health.lateReads.Load() >= maxLateVerifiedReads {
			return kind.New(kind.Unavailable, "fanout: read %s: drive %s is unreachable", ref.Data, name)
		}
		stored++
	}
	if stored < ref.Layout.K {
		return g.tooFewBlocksError(0, stored)
	}
	plan := func(st *stripeFetch) { st.quota, st.decodeSpan = stored, span{0, st.size} }
	return g.forEachStripe(ctx, 0, ref.Layout.Stripes()-1, plan, func(st *stripeFetch) error {
		blocks, err := st.verifiedBlocks(stored)
		if err != nil {
			return fmt.Errorf("fanout: read stripe %d of %s: %w", st.n, ref.Data, err)
		}
		for i, block := range blocks[:ref.Layout.K] {
			if from, to := ref.Layout.Span(st.n, i, 0, ref.Layout.Length); from < to {
				if err := sink(block[from:to]); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// verifiedBlocks returns the blocks of a fully read stripe, reconstructing any missing data blocks.
// It fails unless the expected number of blocks have arrived and are consistent.
func (st *stripeFetch) verifiedBlocks(expected int) ([][]byte, error) {
	g := st.g
	read, arrived := make([][]byte, len(g.shards)), 0
	g.mu.Lock()
	for i := range read {
		if r := st.findRead(i, st.decodeSpan, readArrived); r != nil {
			read[i] = r.bytes()
			arrived++
		}
	}
	g.mu.Unlock()
	if arrived < expected {
		return nil, kind.New(kind.Unavailable, "only %d of %d blocks are readable", arrived, expected)
	}
	// Use the first K available blocks to reconstruct the missing data blocks. Also reconstruct the
	// other available blocks, for comparison.
	blocks, want, sources := make([][]byte, len(read)), make([]bool, len(read)), 0
	for i, b := range read {
		switch {
		case b != nil && sources < g.layout.K:
			blocks[i] = b
			sources++
		case b != nil || i < g.layout.K:
			st.decoded[i] = st.allocBuffer(st.size)
			blocks[i], want[i] = *st.decoded[i].block, true
		}
	}
	if err := g.codec.Reconstruct(blocks, want); err != nil {
		return nil, kind.Wrap(kind.Corrupt, err, "decode")
	}
	for i, b := range read {
		if want[i] && b != nil && string(b) != string(blocks[i]) {
			return nil, kind.Wrap(kind.Corrupt, erasure.ErrInconsistentShards, "compare %d blocks", arrived)
		}
	}
	return blocks, nil
}
