package fanout

import (
	"context"
	"sync"
	"time"

	"holdfast/erasure"
	"holdfast/internal/budget"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
	"holdfast/internal/wait"
	"holdfast/node"
)

// getOp holds the state of one Get call, or of the reads for one rebuild.
type getOp struct {
	f          *Fanout
	ref        Ref
	layout     erasure.Layout
	codec      *erasure.Codec
	ctx        context.Context // context for drive calls; canceled after the Get returns
	span       *trace.Span     // nil unless the request is being traced
	wake       chan struct{}
	timer      *time.Timer
	hedgeDelay time.Duration // delay before a hedged read is issued
	rotational bool          // whether any shard is on a hard disk
	reusable   *stripeFetch  // a finished fetch that can be reused

	mu           sync.Mutex
	shards       []shardSource
	budget       *budget.Budget // budget to which buffers are charged
	stripeBytes  int64          // bytes granted for one stripe
	granted      int64          // total bytes granted
	cur          *stripeFetch   // the stripe being passed to the sink
	next         *stripeFetch   // the stripe being prefetched, or nil
	sinkBlock    int            // index of the data block that the sink is using, or -1
	stalled      bool           // the sink timed out, and all buffers except the one it is using have been released
	hasLateReads bool           // a stripe completed without waiting for one of its reads
}

// Get reads bytes [off, off+n) of the data and passes them to sink in order, in pieces of at most
// one block. The next stripe is fetched while sink runs. Unreadable bytes are decoded from other
// shards, and only verified bytes reach sink.
//
// sink may modify a piece but must not retain it. If sink returns an error, Get stops and returns
// that error.
func (f *Fanout) Get(ctx context.Context, ref Ref, off, n int64, sink func(b []byte) error) error {
	if err := ref.validate(); err != nil {
		return err
	}
	if off < 0 || n < 0 || off > ref.Layout.Length-n {
		return kind.New(kind.InvalidRange, "fanout: read %s: range [%d, %d+%d) is invalid for length %d", ref.Data, off, off, n, ref.Layout.Length)
	}
	if n == 0 {
		return nil
	}
	g, stop, err := f.newGetOp(ctx, ref)
	if err != nil {
		return err
	}
	defer stop()
	g.enableCache()
	g.applyLatencyEstimates()
	if g.rotational {
		g.ctx = node.WithReadEnd(g.ctx, ref.Layout.Stripe(off+n-1)+1)
	}
	if n >= ref.Layout.StripeLen() {
		g.preferLocalParity()
	}
	for pos, end := off, off+n; pos < end; {
		if pos, err = g.streamStripes(ctx, pos, end, sink); err == nil || err != errStalled {
			return err
		}
		if pos, err = g.streamChunks(ctx, pos, end, sink); err != nil {
			return err
		}
	}
	return nil
}

// planRange returns a function that configures a fetch to read the range [off, end) of the data.
func (g *getOp) planRange(off, end int64) func(*stripeFetch) {
	return func(st *stripeFetch) {
		for i := range g.layout.K {
			from, to := g.layout.Span(st.n, i, off, end)
			st.want[i] = span{from, to}
		}
	}
}

func (f *Fanout) newGetOp(ctx context.Context, ref Ref) (*getOp, func(), error) {
	codec, err := f.codecs.Get(ref.Layout.Scheme)
	if err != nil {
		return nil, nil, err
	}
	g := &getOp{f: f, ref: ref, layout: ref.Layout, codec: codec, wake: make(chan struct{}, 1), budget: f.getBudget, sinkBlock: -1}
	reads, cancel := context.WithCancel(context.WithoutCancel(ctx))
	g.ctx, g.span = reads, trace.FromContext(ctx)
	g.resolveDrives()
	g.hedgeDelay = max(f.cfg.hedgeInitial, g.hedgeMin())
	return g, func() {
		g.mu.Lock()
		late := g.hasLateReads
		g.mu.Unlock()
		if late && ctx.Err() == nil {
			// Let late reads finish. Otherwise the latency of a slow drive would never be measured.
			time.AfterFunc(g.hedgeMax(), cancel)
		} else {
			cancel()
		}
		g.releaseMemory() // streamChunks may have reserved a stripe just as the read finished.
		if g.timer != nil {
			g.timer.Stop()
		}
	}, nil
}

// forEachStripe fetches the stripes in the range [first, last] and calls fn for each one in order.
// The configure callback selects the parts of each stripe to read.
//
// Only the first stripe waits for memory. The next stripe is prefetched only if memory is
// available, so a read that has started never waits for another read.
func (g *getOp) forEachStripe(ctx context.Context, first, last int, configure func(*stripeFetch), fn func(*stripeFetch) error) error {
	cur := g.newFetch(first, configure)
	stripeBytes := cur.bufferBytes()
	if last > first {
		g.reusable = g.newFetch(first+1, configure)
		stripeBytes = max(stripeBytes, g.reusable.bufferBytes())
	}
	if err := g.reserve(ctx, stripeBytes); err != nil {
		return err
	}
	defer g.releaseMemory()
	g.startFetch(cur)
	for n, ahead := first, false; ; n++ {
		if err := g.awaitStripe(ctx, cur); err != nil {
			cur.release()
			return err
		}
		var next *stripeFetch
		if n < last && (ahead || g.f.getBudget.TryAcquire(stripeBytes)) {
			next = g.newFetch(n+1, configure)
			g.mu.Lock()
			if !ahead {
				ahead = true
				g.granted += stripeBytes
			}
			next.start()
			g.mu.Unlock()
		}
		err := cur.assemble()
		if err == nil {
			g.mu.Lock()
			g.cur, g.next = cur, next
			g.mu.Unlock()
			err = fn(cur)
		}
		cur.release()
		g.reusable = cur // safe, because pending reads have been detached
		if err != nil || n == last {
			if next != nil {
				next.release()
			}
			return err
		}
		if next == nil {
			next = g.newFetch(n+1, configure)
			g.startFetch(next)
		}
		cur = next
	}
}

// reserve blocks until the memory for one stripe has been granted.
func (g *getOp) reserve(ctx context.Context, stripeBytes int64) error {
	g.mu.Lock()
	granted := g.granted
	g.stripeBytes = stripeBytes
	g.mu.Unlock()
	if granted >= stripeBytes {
		return nil
	}
	if err := g.f.getBudget.Acquire(ctx, stripeBytes-granted); err != nil {
		return err
	}
	g.mu.Lock()
	g.granted = stripeBytes
	g.mu.Unlock()
	return nil
}

func (g *getOp) releaseMemory() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.f.getBudget.Release(g.granted)
	g.granted = 0
}

func (g *getOp) newFetch(stripeIndex int, configure func(*stripeFetch)) *stripeFetch {
	st := g.reusable
	if g.reusable = nil; st == nil {
		st = new(stripeFetch)
	}
	*st = stripeFetch{g: g, n: stripeIndex, size: g.layout.BlockSize(stripeIndex)}
	st.reads = st.readsBuf[:0]
	configure(st)
	return st
}

// bufferBytes returns the buffer memory that the fetch needs, assuming that there are no failed or
// hedged reads.
func (st *stripeFetch) bufferBytes() int64 {
	if st.quota > 0 {
		return int64(st.quota) * blockBytes(st.size)
	}
	sum := int64(0)
	for _, w := range st.want {
		if !w.empty() {
			sum += blockBytes(w.to - w.from)
		}
	}
	return sum
}

func (g *getOp) startFetch(st *stripeFetch) {
	g.mu.Lock()
	defer g.mu.Unlock() // unlock even on a panic, because other goroutines wait for the lock
	st.start()
}

func (g *getOp) notify() {
	wait.Signal(g.wake)
}

// awaitStripe blocks until a stripe is ready. If a read is late, it starts a hedged read from
// another shard.
func (g *getOp) awaitStripe(ctx context.Context, st *stripeFetch) error {
	defer g.span.Enter(trace.Drives).Leave()
	for {
		g.mu.Lock()
		ready := st.ready()
		var next time.Duration
		if ready {
			st.demoteSlowShards()
		} else {
			next = st.hedge()
		}
		g.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-g.wake:
		case <-g.timerChan(next):
		case <-ctx.Done():
			return kind.Wrap(kind.Canceled, ctx.Err(), "fanout: read %s", g.ref.Data)
		}
	}
}

// timerChan returns a channel that fires after d, or nil if d is 0.
func (g *getOp) timerChan(d time.Duration) <-chan time.Time {
	switch {
	case d == 0:
		return nil
	case g.timer == nil:
		g.timer = time.NewTimer(d)
	default:
		g.timer.Reset(d)
	}
	return g.timer.C
}
