package broadcast

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
)

const (
	// A failed broadcast is retried every retryInterval, up to maxAttempts times. The retries span
	// one hour. A node that is unreachable for longer may keep stale data.
	retryInterval = 10 * time.Second
	maxAttempts   = 360
	// maxPendingIDs is the maximum number of data IDs that can be waiting for a retry. Any further
	// IDs are sent only once.
	maxPendingIDs = 10_000
	// maxIDsPerCall is the maximum number of data IDs in one message.
	maxIDsPerCall = 1000
)

// retryQueue broadcasts data IDs in the background until all other nodes have received them.
type retryQueue struct {
	call        func(ctx context.Context, data []id.Data) error
	broadcaster *Broadcaster

	mu       sync.Mutex
	running  bool
	pending  map[id.Data]int  // remaining attempts by data ID
	canceled map[id.Data]bool // IDs canceled during the current attempt
}

// QueueDataChanged is like DataChanged, but returns immediately and retries in the background until
// all nodes have responded.
func (b *Broadcaster) QueueDataChanged(data id.Data) {
	b.suspects.cancel(data)
	b.changes.add(data)
}

// QueueDataSuspect is like DataSuspect, but returns immediately and retries in the background.
func (b *Broadcaster) QueueDataSuspect(data id.Data) { b.suspects.add(data) }

// Close stops retrying queued broadcasts.
func (b *Broadcaster) Close() { b.closed.Do(func() { close(b.done) }) }

func (q *retryQueue) add(data id.Data) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.schedule(data, maxAttempts)
	if !q.running {
		q.running = true
		go q.run()
	}
}

// cancel stops retrying the given IDs.
func (q *retryQueue) cancel(ids ...id.Data) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, data := range ids {
		delete(q.pending, data)
		if q.canceled != nil {
			q.canceled[data] = true
		}
	}
}

func (q *retryQueue) schedule(data id.Data, attempts int) {
	if q.pending == nil {
		q.pending = map[id.Data]int{}
	}
	if len(q.pending) >= maxPendingIDs {
		attempts = 1
	}
	q.pending[data] = max(attempts, q.pending[data])
}

// run sends pending IDs until none remain or the Broadcaster is closed.
func (q *retryQueue) run() {
	for {
		q.mu.Lock()
		batch := q.pending
		q.pending, q.running, q.canceled = nil, len(batch) > 0, map[id.Data]bool{}
		q.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		if q.send(batch) {
			continue
		}
		q.mu.Lock()
		for data, times := range batch {
			if times > 1 && !q.canceled[data] {
				q.schedule(data, times-1)
			}
		}
		q.mu.Unlock()
		select {
		case <-q.broadcaster.done:
			return
		case <-time.After(retryInterval):
		}
	}
}

// send broadcasts a batch once and reports whether all nodes received it.
func (q *retryQueue) send(batch map[id.Data]int) bool {
	// An unreachable node may still be serving clients, so it counts as a failed delivery.
	delivered := !slices.ContainsFunc(q.broadcaster.otherNodes(), func(n cluster.NodeView) bool { return !n.Alive })
	for some := range slices.Chunk(slices.Collect(maps.Keys(batch)), maxIDsPerCall) {
		delivered = q.call(context.Background(), some) == nil && delivered // each call has its own timeout
	}
	return delivered
}
