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
	// A failed broadcast is retried every retryInterval, up to maxAttempts times, which adds up to
	// one hour. A node that is unreachable for longer may keep stale data.
	retryInterval = 10 * time.Second
	maxAttempts   = 360
	// maxPendingIDs is the maximum number of data IDs that are retried. Further IDs are sent only
	// once.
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

func (t *retryQueue) add(data id.Data) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.schedule(data, maxAttempts)
	if !t.running {
		t.running = true
		go t.run()
	}
}

// cancel stops retrying the given IDs.
func (t *retryQueue) cancel(all ...id.Data) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, data := range all {
		delete(t.pending, data)
		if t.canceled != nil {
			t.canceled[data] = true
		}
	}
}

func (t *retryQueue) schedule(data id.Data, attempts int) {
	if t.pending == nil {
		t.pending = map[id.Data]int{}
	}
	if len(t.pending) >= maxPendingIDs {
		attempts = 1
	}
	t.pending[data] = max(attempts, t.pending[data])
}

// run sends pending IDs until none remain or the Broadcaster is closed.
func (t *retryQueue) run() {
	for {
		t.mu.Lock()
		batch := t.pending
		t.pending, t.running, t.canceled = nil, len(batch) > 0, map[id.Data]bool{}
		t.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		if t.send(batch) {
			continue
		}
		t.mu.Lock()
		for data, times := range batch {
			if times > 1 && !t.canceled[data] {
				t.schedule(data, times-1)
			}
		}
		t.mu.Unlock()
		select {
		case <-t.broadcaster.done:
			return
		case <-time.After(retryInterval):
		}
	}
}

// send broadcasts a batch once and reports whether all nodes received it.
func (t *retryQueue) send(batch map[id.Data]int) bool {
	// An unreachable node may still be serving clients, so it counts as a failed delivery.
	delivered := !slices.ContainsFunc(t.broadcaster.otherNodes(), func(n cluster.NodeView) bool { return !n.Alive })
	for some := range slices.Chunk(slices.Collect(maps.Keys(batch)), maxIDsPerCall) {
		delivered = t.call(context.Background(), some) == nil && delivered // each call has its own timeout
	}
	return delivered
}
