package replicator

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"holdfast/cluster/jobs"
	"holdfast/cluster/outbox"
	"holdfast/exchange/client"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

const (
	// minConcurrency, initialConcurrency and maxConcurrency are numbers of concurrent transfers from
	// one node to one target, not counting bulk transfers (see outbox.IsBulk).
	minConcurrency     = 8
	initialConcurrency = 32
	maxConcurrency     = 480
	// maxBulkTransfers is the number of concurrent bulk transfers. It is fixed, because they are
	// limited by bandwidth instead of latency.
	maxBulkTransfers = 32
	// transferBudget limits the memory of the other transfers, in bytes. Each transfer counts with
	// its size, up to maxTransferCost, because a larger object is streamed.
	transferBudget  = 128 << 20
	maxTransferCost = 4 << 20
	// The concurrency grows while the mean duration of a transfer is less than growBelow times the
	// lowest mean observed, and shrinks once it exceeds shrinkAbove times that mean.
	growBelow   = 2
	shrinkAbove = 3
)

// transferLimiter adapts the number of concurrent transfers to the link. While more transfers do not
// make each one slower, the round trip time limits the throughput, so the limit grows. Longer
// transfers indicate a queue on the link or at either site, and errors indicate overload.
type transferLimiter struct {
	bulk, memory *semaphore.Weighted

	mu       sync.Mutex
	limit    int
	active   int
	waiting  []chan struct{} // oldest first; closed when the transfer may start
	baseline time.Duration   // lowest mean duration of a window, or 0 if unknown
	window   limiterWindow
}

// limiterWindow holds the measurements since the limit was last adjusted.
type limiterWindow struct {
	number    uint64
	transfers int
	total     time.Duration
	saturated bool // the limit was reached
}

func newTransferLimiter() *transferLimiter {
	return &transferLimiter{bulk: semaphore.NewWeighted(maxBulkTransfers), memory: semaphore.NewWeighted(transferBudget), limit: initialConcurrency}
}

// run calls transfer as soon as the limits allow it, and returns its error. The function reports
// whether the destination accepted a request, because only such calls measure the link.
func (l *transferLimiter) run(ctx context.Context, event *metapb.Event, transfer func() (sent bool, err error)) error {
	stopReporting := reportWaiting(ctx)
	defer stopReporting()
	if outbox.IsBulk(event) {
		if err := l.bulk.Acquire(ctx, 1); err != nil {
			return err
		}
		defer l.bulk.Release(1)
		stopReporting()
		_, err := transfer()
		return err
	}
	cost := int64(min(event.Size, maxTransferCost))
	if err := l.memory.Acquire(ctx, cost); err != nil {
		return err
	}
	defer l.memory.Release(cost)
	window, err := l.acquire(ctx)
	if err != nil {
		return err
	}
	stopReporting()
	start := time.Now()
	sent, err := transfer()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case window != l.window.number: // the transfer started under an earlier limit
	case errors.Is(err, client.ErrUnavailable) && ctx.Err() == nil:
		l.setLimit(l.limit / 2)
	case sent && err == nil:
		l.observe(time.Since(start))
	}
	l.active--
	l.admit()
	return err
}

// waitReportInterval is how often a waiting transfer reports progress.
const waitReportInterval = 10 * time.Minute

// reportWaiting reports progress to the job until stop is called. On a slow link, the transfers of
// one group can wait for hours behind those of the others, which is not a stall.
func reportWaiting(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	first := time.AfterFunc(waitReportInterval, func() {
		for ok := true; ok; ok = wait.Sleep(ctx, waitReportInterval) == nil {
			jobs.Advance(ctx, 0)
		}
	})
	return func() {
		first.Stop()
		cancel()
	}
}

// acquire waits for a free slot, and returns the number of the current window.
func (l *transferLimiter) acquire(ctx context.Context) (window uint64, err error) {
	turn := make(chan struct{})
	l.mu.Lock()
	l.waiting = append(l.waiting, turn)
	l.admit()
	l.mu.Unlock()
	select {
	case <-turn:
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.Index(l.waiting, turn); ctx.Err() != nil && at >= 0 {
		l.waiting = slices.Delete(l.waiting, at, at+1)
		return 0, ctx.Err()
	}
	return l.window.number, nil
}

// admit starts as many waiting transfers as the limit allows. l.mu must be held.
func (l *transferLimiter) admit() {
	for ; len(l.waiting) > 0 && l.active < l.limit; l.active++ {
		close(l.waiting[0])
		l.waiting = l.waiting[1:]
	}
	l.window.saturated = l.window.saturated || l.active >= l.limit
}

// observe records the duration of a successful transfer, and adjusts the limit after as many
// transfers as the limit allows concurrently. l.mu must be held.
func (l *transferLimiter) observe(took time.Duration) {
	w := &l.window
	w.transfers, w.total = w.transfers+1, w.total+took
	if w.transfers < l.limit {
		return
	}
	mean := w.total / time.Duration(w.transfers)
	// At the minimum, a longer duration is not caused by a queue: the link or the objects have changed.
	if l.baseline == 0 || mean < l.baseline || l.limit == minConcurrency {
		l.baseline = mean
	}
	switch {
	case mean > shrinkAbove*l.baseline:
		l.setLimit(l.limit * 3 / 4)
	case mean <= growBelow*l.baseline && w.saturated:
		l.setLimit(l.limit * 3 / 2)
	default:
		l.setLimit(l.limit)
	}
}

// setLimit changes the limit and starts a new window. l.mu must be held.
func (l *transferLimiter) setLimit(limit int) {
	l.limit, l.window = min(max(limit, minConcurrency), maxConcurrency), limiterWindow{number: l.window.number + 1}
}
