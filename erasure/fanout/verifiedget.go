package fanout

import (
	"context"
	"fmt"

	"holdfast/erasure"
	"holdfast/internal/kind"
)

// maxLateVerifiedReads is the number of late reads on a drive at which GetVerified fails without
// trying. It cannot avoid a hung drive as Get does, and each attempt would leave a read behind.
const maxLateVerifiedReads = 16 * maxStuck

// GetVerified passes all of the data to sink in order, like Get. It bypasses the cache and reads
// every shard that has a drive. A stripe reaches sink only if all of these blocks are readable and
// consistent, so the result contradicts no stored shard. If they are inconsistent, the error wraps
// erasure.ErrInconsistentShards.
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

// verifiedBlocks returns the blocks of a stripe that was read whole, including all data blocks. It
// fails unless the expected number of blocks have arrived and are consistent.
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
	// Decode the missing data blocks and all further blocks from the first K.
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
