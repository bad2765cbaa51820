// Package sketch computes sketches of shards, which scrubs compare to detect inconsistent shards.
//
// # Format
//
// A sketch is a 4 KiB summary of a shard. The shards of an object can be checked for consistency by
// comparing their sketches, without transferring the shards.
//
// Reed-Solomon coding is linear in each byte, so applying the same linear combination to every
// shard yields another codeword. A sketch is such a combination. Each block is divided into rows of
// 4 KiB, each row is multiplied by a random weight, and the results are added in GF(2^8). The
// weights are derived from a seed that is the same for all shards being compared.
//
// The sketches of intact shards therefore form a codeword. Corruption in a single row of a shard is
// always detected. If several rows are corrupt, each affected byte column goes undetected with a
// probability of 1 in 255.
package sketch

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/klauspost/reedsolomon"
)

// Len is the size in bytes of a sketch, and of each row.
const Len = 4096

// Sketch accumulates the blocks of one shard. It is not safe for concurrent use. Add and Reset are
// no-ops on a nil Sketch.
type Sketch struct {
	Seed    uint64
	sum     []byte // nil if no block was added, or if the remote node's release does not compute sketches
	weights *rand.PCG
	field   reedsolomon.LowLevel // GF(2^8) with the polynomial 0x11d, as in package erasure
}

// New creates an empty sketch. Nodes exchange the seed, so a given seed must produce the same
// weights in every release.
func New(seed uint64) *Sketch { return &Sketch{Seed: seed, weights: rand.NewPCG(seed, 0)} }

// Add adds the next block of the shard to the sketch.
func (s *Sketch) Add(block []byte) {
	if s == nil {
		return
	}
	if s.sum == nil {
		s.sum = make([]byte, Len)
	}
	s.addRows(s.sum, block)
}

// addRows splits data into rows of len(sum) bytes. It multiplies each row by the next weight and
// adds the result to sum.
func (s *Sketch) addRows(sum, data []byte) {
	for row := range slices.Chunk(data, len(sum)) {
		s.field.GalMulSliceXor(byte(1+s.weights.Uint64()%255), row, sum)
	}
}

// Bytes returns the contents of the sketch, or nil if the sketch is empty.
func (s *Sketch) Bytes() []byte { return s.sum }

// Reset clears the sketch, so that the blocks can be added again.
func (s *Sketch) Reset() {
	if s != nil {
		*s = *New(s.Seed)
	}
}

// SetBytes sets the sketch to a value computed by another node.
func (s *Sketch) SetBytes(sum []byte) error {
	if len(sum) != 0 && len(sum) != Len {
		return fmt.Errorf("sketch: got %d bytes, want %d", len(sum), Len)
	}
	s.sum = sum[:len(sum):len(sum)]
	if len(sum) == 0 {
		s.sum = nil
	}
	return nil
}
