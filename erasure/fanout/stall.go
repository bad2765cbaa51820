package fanout

import (
	"context"
	"errors"
	"time"

	"holdfast/erasure"
)

// errStalled indicates that the sink was too slow and the read has released its memory.
var errStalled = errors.New("fanout: the sink stalled")

// streamStripes reads whole stripes with prefetching, and returns the position reached. If the sink
// takes longer than stallTimeout for a stripe, streamStripes releases all memory except the sink's
// current block and returns errStalled. This prevents a few slow clients from holding the whole
// budget and blocking all reads.
func (g *getOp) streamStripes(ctx context.Context, pos, end int64, sink func([]byte) error) (int64, error) {
	g.mu.Lock()
	g.budget, g.stalled, g.sinkBlock = g.f.getBudget, false, -1
	g.mu.Unlock()
	var watch *time.Timer
	err := g.forEachStripe(ctx, g.layout.Stripe(pos), g.layout.Stripe(end-1), g.planRange(pos, end), func(st *stripeFetch) error {
		if watch == nil {
			watch = time.AfterFunc(stallTimeout, g.onStall)
		} else {
			watch.Reset(stallTimeout)
		}
		defer watch.Stop()
		for i := range g.layout.K {
			piece, err := g.lendBlock(st, i)
			if err == nil && len(piece) > 0 {
				err = sink(piece)
				pos += int64(len(piece))
			}
			if err != nil {
				return err
			}
		}
		_, err := g.lendBlock(st, -1)
		return err
	})
	return pos, err
}

// lendBlock returns data block i and records that the sink is using it. If i is negative, lendBlock
// records that the sink is using no block.
func (g *getOp) lendBlock(st *stripeFetch, i int) ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sinkBlock = i
	switch {
	case g.stalled:
		return nil, errStalled
	case i < 0:
		return nil, nil
	}
	return st.out[i], nil
}

// onStall frees all buffers except the one that the stalled sink is using. That buffer is charged
// to the budget for stalled readers.
func (g *getOp) onStall() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sinkBlock < 0 || g.stalled {
		return
	}
	g.stalled = true
	g.f.stats.stalled.Add(1)
	if g.next != nil {
		g.next.releaseExcept(-1)
	}
	g.cur.releaseExcept(g.sinkBlock)
	for _, r := range g.cur.reads {
		r.buf.charge(g.f.stalledBudget)
	}
	if own := &g.cur.decoded[g.sinkBlock]; own.block != nil {
		own.charge(g.f.stalledBudget)
	}
	g.f.getBudget.Release(g.granted)
	g.granted = 0
}

// streamChunks passes data to a stalled sink, one encrypted chunk at a time. It uses at most one
// block, which does not count against the read budget. It returns early if the sink has kept up for
// a whole stripe and memory is available again.
func (g *getOp) streamChunks(ctx context.Context, pos, end int64, sink func([]byte) error) (int64, error) {
	g.mu.Lock()
	g.budget, g.stripeBytes = g.f.stalledBudget, 0
	g.mu.Unlock()
	fastBytes := int64(0) // consecutive bytes that the sink accepted fast enough
	for pos < end {
		to := min(end, g.chunkEnd(pos))
		began := time.Now()
		if err := g.readChunk(ctx, pos, to, sink); err != nil {
			return pos, err
		}
		// Resume reading whole stripes only if the sink is fast enough to consume a stripe in half
		// of stallTimeout.
		if stripe := g.layout.StripeLen(); time.Since(began) > time.Duration(float64(stallTimeout)/2*float64(to-pos)/float64(stripe)) {
			fastBytes = 0
		} else if fastBytes += to - pos; fastBytes >= stripe {
			if stripeBytes := g.fullStripeBytes(); g.f.getBudget.TryAcquire(stripeBytes) {
				g.mu.Lock()
				g.granted = stripeBytes
				g.mu.Unlock()
				return to, nil
			}
			fastBytes = 0
		}
		pos = to
	}
	return pos, nil
}

// readChunk reads a range within a single block and passes it to sink.
func (g *getOp) readChunk(ctx context.Context, pos, end int64, sink func([]byte) error) error {
	st := g.newFetch(g.layout.Stripe(pos), g.planRange(pos, end))
	g.startFetch(st)
	defer func() {
		st.release()
		g.reusable = st
	}()
	if err := g.awaitStripe(ctx, st); err != nil {
		return err
	}
	if err := st.assemble(); err != nil {
		return err
	}
	for i := range g.layout.K {
		if len(st.out[i]) > 0 {
			g.mu.Lock()
			st.releaseExcept(i)
			g.mu.Unlock()
			return sink(st.out[i])
		}
	}
	return nil
}

// chunkEnd returns the end offset of the sealed chunk that contains pos, or the end offset of the
// chunk's block if that comes first.
func (g *getOp) chunkEnd(pos int64) int64 {
	n := g.layout.Stripe(pos)
	size := int64(g.layout.BlockSize(n))
	start := int64(n) * g.layout.StripeLen()
	start += (pos - start) / size * size // start of the block
	at := (pos - start) / erasure.SealedChunk * erasure.SealedChunk
	return start + min(size, at+erasure.SealedChunk)
}

// fullStripeBytes returns the buffer memory needed for the data blocks of one stripe.
func (g *getOp) fullStripeBytes() int64 {
	return int64(g.layout.K) * blockBytes(min(g.layout.BlockLen, g.layout.BlockSize(0)))
}
