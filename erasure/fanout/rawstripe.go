package fanout

import (
	"context"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"holdfast/erasure"
	"holdfast/internal/budget"
	"holdfast/internal/kind"
	"holdfast/node"
)

// RawStripe holds all readable blocks of one stripe. Readers use it to identify corrupt shards when
// the data fails verification even though every block has a valid checksum.
type RawStripe struct {
	codec  *erasure.Codec
	layout erasure.Layout
	n      int
	blocks [][]byte // nil for unreadable blocks

	f       *Fanout
	mu      sync.Mutex
	budget  *budget.Budget // budget to which memory is charged
	memory  int64
	stalled *time.Timer
}

// Verdict lists the intact and the corrupt shards of a stripe, assuming that a particular decoding
// is correct. Unreadable shards are in neither list.
type Verdict struct{ Intact, Corrupt []int }

// extraBlockTimeout is how long to wait for the remaining blocks of a stripe once enough have
// arrived to decode it.
const extraBlockTimeout = 2 * time.Second

// ReadStripe reads stripe n from all drives. The stripe counts against the memory budget for reads
// until it is closed. The caller must not hold other memory from that budget in the meantime.
func (f *Fanout) ReadStripe(ctx context.Context, ref Ref, n int) (*RawStripe, error) {
	if err := ref.validate(); err != nil {
		return nil, err
	}
	codec, err := f.codecs.Get(ref.Layout.Scheme)
	if err != nil {
		return nil, err
	}
	s := &RawStripe{codec: codec, layout: ref.Layout, n: n, blocks: make([][]byte, len(ref.Drives)), f: f, budget: f.getBudget}
	// Reserve memory for the stored blocks, for a decoded set of blocks to compare them with, and
	// for two copies of the data.
	memory := blockBytes(ref.Layout.BlockSize(n)) * int64(2*ref.Layout.Shards()+ref.Layout.K)
	if err := f.getBudget.Acquire(ctx, memory); err != nil {
		return nil, fmt.Errorf("fanout: read stripe %d of %s: %w", n, ref.Data, err)
	}
	s.memory = memory
	read := false
	defer func() {
		if !read {
			s.Close()
		}
	}()
	type result struct {
		shard int
		block []byte
	}
	results, outstanding := make(chan result, len(ref.Drives)), 0
	for i, name := range ref.Drives {
		drive, ok := f.cfg.Drives.Drive(name)
		if !ok {
			continue
		}
		outstanding++
		f.background.Go(func() {
			block := node.AllocBlock(ref.Layout.BlockSize(n))
			if _, err := drive.ReadBlock(ctx, ref.Layout.Spec(ref.Data, i), n, 0, block); err != nil {
				block = nil
			}
			results <- result{i, block}
		})
	}
	var late <-chan time.Time // set once enough blocks have arrived to decode
	for ; outstanding > 0; outstanding-- {
		if late == nil && bits.OnesCount32(s.readableMask()) >= ref.Layout.K {
			late = time.After(extraBlockTimeout)
		}
		select {
		case a := <-results:
			s.blocks[a.shard] = a.block
			continue
		case <-late:
		case <-ctx.Done():
			return nil, kind.Wrap(kind.Canceled, ctx.Err(), "fanout: read stripe %d of %s", n, ref.Data)
		}
		break
	}
	if readable := bits.OnesCount32(s.readableMask()); readable < ref.Layout.K {
		return nil, kind.New(kind.Unavailable, "fanout: stripe %d of %s: only %d of %d required blocks are reachable", n, ref.Data, readable, ref.Layout.K)
	}
	read = true
	return s, nil
}

// Close releases the stripe's memory.
func (s *RawStripe) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stalled != nil {
		s.stalled.Stop()
	}
	s.budget.Release(s.memory)
	s.memory = 0
}

// ReleaseBlocks frees everything except the memory for the decoded data. Call it before sending
// that data to a client. If the client is slow, the remaining memory stops counting against the
// read budget, so that it does not block other reads.
func (s *RawStripe) ReleaseBlocks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocks = nil
	rest := blockBytes(s.layout.BlockSize(s.n)) * int64(s.layout.K)
	s.budget.Release(s.memory - rest)
	s.memory = rest
	s.stalled = time.AfterFunc(stallTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.f.stalledBudget.ForceAcquire(s.memory)
		s.budget.Release(s.memory)
		s.budget = s.f.stalledBudget
	})
}

func (s *RawStripe) readableMask() (mask uint32) {
	for i, b := range s.blocks {
		if b != nil {
			mask |= 1 << i
		}
	}
	return mask
}

// decodeByMajority returns the data on which more than K blocks agree. If there is no such data, ok
// is false.
func (s *RawStripe) decodeByMajority() (data []byte, v Verdict, ok bool) {
	readable := s.readableMask()
	if bits.OnesCount32(readable) <= s.layout.K {
		return nil, v, false
	}
	wrong, err := s.codec.FindCorruptBlocks(s.blocks)
	// With K = 1 the shards are plain copies. A majority proves nothing, because two copies of the
	// same incorrect data also match.
	if err != nil || s.layout.K == 1 && len(wrong) > 0 {
		return nil, v, false
	}
	for _, i := range wrong {
		readable &^= 1 << i
	}
	data, v, err = s.decodeFrom(erasure.BitIndexes(readable)[:s.layout.K])
	return data, v, err == nil
}

// Decode returns the data of the stripe. It is for callers that cannot verify the data themselves.
// ok is false if the blocks are inconsistent and the corrupt ones cannot be identified.
func (s *RawStripe) Decode() (data []byte, v Verdict, ok bool) { return s.decodeUnambiguous(true) }

// decodeUnambiguous returns the data of the stripe if only one decoding is possible. This is the
// case if all blocks agree or if only K blocks are readable. If allowMajority is true, it is enough
// that more than K blocks agree.
func (s *RawStripe) decodeUnambiguous(allowMajority bool) (data []byte, v Verdict, ok bool) {
	if readable := s.readableMask(); bits.OnesCount32(readable) == s.layout.K {
		data, v, err := s.decodeFrom(erasure.BitIndexes(readable))
		return data, v, err == nil
	}
	data, v, ok = s.decodeByMajority()
	return data, v, ok && (allowMajority || len(v.Corrupt) == 0)
}

// decodeFrom decodes the stripe from the blocks in set. The verdict reports which of the readable
// blocks match the result.
func (s *RawStripe) decodeFrom(set []int) (data []byte, v Verdict, err error) {
	blocks, want := make([][]byte, len(s.blocks)), make([]bool, len(s.blocks))
	for i := range want {
		want[i] = true
	}
	for _, i := range set {
		if blocks[i], want[i] = s.blocks[i], false; blocks[i] == nil {
			return nil, v, kind.New(kind.Unavailable, "fanout: block %d cannot be read", i)
		}
	}
	if err := s.codec.Reconstruct(blocks, want); err != nil {
		return nil, v, fmt.Errorf("fanout: %w", err)
	}
	for i, b := range s.blocks {
		switch {
		case b == nil:
		case want[i] && string(b) != string(blocks[i]):
			v.Corrupt = append(v.Corrupt, i)
		default:
			v.Intact = append(v.Intact, i)
		}
	}
	for _, b := range blocks[:s.layout.K] {
		data = append(data, b...)
	}
	return data[:s.layout.StripeData(s.n)], v, nil
}
