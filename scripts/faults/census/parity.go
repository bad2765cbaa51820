package census

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/node/drive"
)

// verifyParity reads all shards of a data ID and checks that the stored parity matches the data
// blocks. This proves that the correct bytes were written. A checksum proves only that a shard has
// not changed since it was written.
func (c *census) verifyParity(ctx context.Context, data id.Data, layout erasure.Layout, shardDrives []*drive.Drive) error {
	codec, err := c.codecs.Get(layout.Scheme)
	if err != nil {
		return err
	}
	stored := make([][]byte, len(shardDrives))
	for n := range layout.Stripes() {
		for i, d := range shardDrives {
			stored[i] = slices.Grow(stored[i][:0], layout.BlockSize(0))[:layout.BlockSize(n)]
			if _, err := d.ReadBlock(ctx, layout.Spec(data, i), n, 0, stored[i]); err != nil {
				return fmt.Errorf("read block %d of shard %d: %w", n, i, err)
			}
		}
		ok, err := isConsistent(codec, layout.Scheme, stored, -1)
		if err != nil {
			return err
		}
		if !ok {
			return fmt.Errorf("block %d of %d: %s", n, layout.Stripes(), c.describeInconsistency(codec, layout.Scheme, stored, shardDrives))
		}
	}
	c.report.incrementConsistent()
	return nil
}

// isConsistent reports whether the blocks form a valid stripe, ignoring the block at index exclude.
// Pass -1 to check all blocks.
func isConsistent(codec *erasure.Codec, scheme erasure.Scheme, blocks [][]byte, exclude int) (bool, error) {
	made, want := make([][]byte, len(blocks)), make([]bool, len(blocks))
	known := 0
	for i, b := range blocks {
		if i != exclude && known < scheme.K {
			made[i] = b
			known++
		} else {
			want[i] = true
		}
	}
	if err := codec.Reconstruct(made, want); err != nil {
		return false, err
	}
	for i := range blocks {
		if i != exclude && !bytes.Equal(made[i], blocks[i]) {
			return false, nil
		}
	}
	return true, nil
}

// describeInconsistency describes an inconsistent stripe. If the scheme has at least two parity
// blocks, it tries to identify the corrupt shard by excluding each shard in turn.
func (c *census) describeInconsistency(codec *erasure.Codec, scheme erasure.Scheme, blocks [][]byte, shardDrives []*drive.Drive) string {
	for i := range blocks {
		if scheme.M < 2 {
			break
		}
		if ok, err := isConsistent(codec, scheme, blocks, i); ok && err == nil {
			return fmt.Sprintf("shard %d on drive %s is inconsistent with all other shards", i, shardDrives[i].ID())
		}
	}
	return "the shards are inconsistent"
}
