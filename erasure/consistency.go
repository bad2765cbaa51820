package erasure

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"
)

// ErrInconsistentShards is returned when the blocks of a stripe are inconsistent and the corrupt
// ones cannot be identified.
var ErrInconsistentShards = errors.New("inconsistent shards: not enough redundancy to identify the corrupt shards")

// maxCandidateSets is the maximum number of block combinations that FindCorruptBlocks tests. It
// limits the search to a few seconds, even for schemes with many more shards than the defaults.
const maxCandidateSets = 20_000

// FindCorruptBlocks returns the indexes of the blocks that are inconsistent with the rest of their
// stripe. It also accepts shard sketches in place of blocks. Missing blocks must be nil.
//
// The result is the smallest set whose removal leaves at least K+1 consistent blocks. This is
// reliable because corrupt blocks are unlikely to be consistent by chance. With K or fewer blocks
// nothing can be compared, and the result is empty.
func (c *Codec) FindCorruptBlocks(blocks [][]byte) (corrupt []int, err error) {
	if len(blocks) != c.scheme.Shards() {
		return nil, fmt.Errorf("erasure: check consistency of scheme %s: wrong number of blocks: %d", c.scheme, len(blocks))
	}
	var present uint32
	for i, b := range blocks {
		if b != nil {
			present |= 1 << i
		}
	}
	tried := 0
	for excluded := 0; bits.OnesCount32(present)-excluded > c.scheme.K; excluded++ {
		var found []uint32
		for suspects := range Subsets(present, excluded) {
			if tried++; tried > maxCandidateSets {
				return nil, ErrInconsistentShards
			}
			if ok, err := c.isConsistent(blocks, present&^suspects); err != nil {
				return nil, err
			} else if ok {
				found = append(found, suspects)
			}
		}
		switch len(found) {
		case 0:
		case 1:
			return BitIndexes(found[0]), nil
		default:
			return nil, ErrInconsistentShards
		}
	}
	if bits.OnesCount32(present) <= c.scheme.K {
		return nil, nil
	}
	return nil, ErrInconsistentShards
}

// isConsistent reports whether the selected blocks are consistent with each other. The set argument
// is a bit mask, and must select at least K blocks.
func (c *Codec) isConsistent(blocks [][]byte, set uint32) (bool, error) {
	some, want := make([][]byte, len(blocks)), make([]bool, len(blocks))
	for n, i := range BitIndexes(set) {
		if n < c.scheme.K {
			some[i] = blocks[i]
		} else {
			want[i] = true
		}
	}
	if err := c.Reconstruct(some, want); err != nil {
		return false, err
	}
	for i := range want {
		if want[i] && !bytes.Equal(some[i], blocks[i]) {
			return false, nil
		}
	}
	return true, nil
}

// BitIndexes returns the indexes of the bits that are set in mask, in ascending order.
func BitIndexes(mask uint32) []int {
	var all []int
	for ; mask != 0; mask &= mask - 1 {
		all = append(all, bits.TrailingZeros32(mask))
	}
	return all
}

// Subsets yields every n-element subset of a bit set.
func Subsets(set uint32, n int) func(yield func(uint32) bool) {
	all := BitIndexes(set)
	return func(yield func(uint32) bool) {
		var grow func(from int, chosen uint32, left int) bool
		grow = func(from int, chosen uint32, left int) bool {
			if left == 0 {
				return yield(chosen)
			}
			for i := from; i+left <= len(all); i++ {
				if !grow(i+1, chosen|1<<all[i], left-1) {
					return false
				}
			}
			return true
		}
		grow(0, 0, n)
	}
}
