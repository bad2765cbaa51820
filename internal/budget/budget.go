// Package budget shares a fixed amount of memory between requests.
package budget

import (
	"container/list"
	"context"
	"sync"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/trace"
)

const (
	// contentionDelay is how long a request waits before it first calls OnContention. Most requests
	// are granted sooner.
	contentionDelay = 200 * time.Millisecond
	// contentionInterval is the interval between subsequent calls to OnContention.
	contentionInterval = time.Second
	// The budget is congested while the oldest request has waited between 1/10 and 1/2 of
	// Config.MaxWait. During congestion, memory is granted alternately to the oldest and the newest
	// request, because the queue may be full of slow clients that would stall after getting their
	// memory. Beyond 1/2 of Config.MaxWait, the oldest requests are close to timing out, so they
	// are served first again.
	congestionStartDivisor, congestionEndDivisor = 10, 2
)

// Config configures a Budget.
type Config struct {
	// Bytes is the total size of the budget.
	Bytes int64
	// TryLimit is the limit for TryAcquire, which fails if more than this many bytes would be in
	// use. Zero disables TryAcquire.
	TryLimit int64
	// MaxWait is the maximum time that Acquire waits. If it is zero, Acquire waits until its
	// context is done.
	MaxWait time.Duration
	// OnContention, if not nil, is called while requests are waiting, so that the budget's owner
	// can free memory. Each waiting request calls it after a short delay, and then once per second.
	OnContention func()
}

// Budget limits the number of bytes in use. Requests are served in arrival order, so that small
// requests do not starve large ones. When the queue is congested, the oldest and the newest request
// are served alternately.
type Budget struct {
	cfg        Config
	mu         sync.Mutex
	used       int64
	queue      list.List // of *waiter
	newestNext bool      // under congestion, the next grant goes to the newest waiter
}

type waiter struct {
	bytes int64
	since time.Time
	ready chan struct{}
}

// New returns a Budget with no bytes in use.
func New(cfg Config) *Budget { return &Budget{cfg: cfg} }

// Acquire waits until n bytes are free and reserves them. It returns kind.Unavailable after
// Config.MaxWait. A request larger than the whole budget waits until nothing is in use.
func (b *Budget) Acquire(ctx context.Context, n int64) error {
	b.mu.Lock()
	if b.queue.Len() == 0 && b.fits(n) {
		b.used += n
		b.mu.Unlock()
		return nil
	}
	w := &waiter{bytes: n, since: time.Now(), ready: make(chan struct{})}
	place := b.queue.PushBack(w)
	b.mu.Unlock()
	err := b.wait(ctx, w)
	if err == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.ready: // The memory was granted just as the wait ended, so release it.
		b.used -= n
	default:
		b.queue.Remove(place)
	}
	b.grantWaiters()
	return err
}

func (b *Budget) wait(ctx context.Context, w *waiter) error {
	defer trace.FromContext(ctx).Enter(trace.Memory).Leave()
	var expired, tick <-chan time.Time
	var again func()
	if b.cfg.MaxWait > 0 {
		timer := time.NewTimer(b.cfg.MaxWait)
		defer timer.Stop()
		expired = timer.C
	}
	if b.cfg.OnContention != nil {
		ticker := time.NewTicker(contentionDelay)
		defer ticker.Stop()
		tick = ticker.C
		again = func() { ticker.Reset(contentionInterval) }
	}
	for {
		select {
		case <-w.ready:
			return nil
		case <-tick:
			again()
			b.cfg.OnContention()
		case <-expired:
			return kind.New(kind.Unavailable, "timed out waiting for memory after %v", b.cfg.MaxWait)
		case <-ctx.Done():
			return kind.Wrap(kind.Canceled, ctx.Err(), "waiting for memory")
		}
	}
}

// TryAcquire reserves n bytes if no request is waiting and usage stays within Config.TryLimit. It
// reports whether it succeeded.
func (b *Budget) TryAcquire(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hasSpareCapacity(n) {
		return false
	}
	b.used += n
	return true
}

// CanTryAcquire reports whether TryAcquire(n) would currently succeed.
func (b *Budget) CanTryAcquire(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hasSpareCapacity(n)
}

func (b *Budget) hasSpareCapacity(n int64) bool {
	return b.queue.Len() == 0 && b.used+n <= min(b.cfg.TryLimit, b.cfg.Bytes)
}

// ForceAcquire reserves n bytes even if that exceeds the budget. Use it only for a request that
// must proceed before other requests can make progress.
func (b *Budget) ForceAcquire(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}

// Release returns n bytes to the budget.
func (b *Budget) Release(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	b.grantWaiters()
}

// InUse returns the number of reserved bytes.
func (b *Budget) InUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

func (b *Budget) fits(n int64) bool { return b.used+min(n, b.cfg.Bytes) <= b.cfg.Bytes }

func (b *Budget) grantWaiters() {
	for b.queue.Len() > 0 {
		e, congested := b.queue.Front(), b.isCongested()
		if congested && b.newestNext {
			e = b.queue.Back()
		}
		w := e.Value.(*waiter)
		if !b.fits(w.bytes) {
			return
		}
		b.newestNext = congested && !b.newestNext
		b.used += w.bytes
		b.queue.Remove(e)
		close(w.ready)
	}
}

func (b *Budget) isCongested() bool {
	waited := time.Since(b.queue.Front().Value.(*waiter).since)
	return waited > b.cfg.MaxWait/congestionStartDivisor && waited < b.cfg.MaxWait/congestionEndDivisor
}
