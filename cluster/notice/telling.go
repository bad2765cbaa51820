package notice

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
	// retryInterval and maxAttempts make a broadcast retry for one hour. A node that is unreachable
	// for longer may keep stale data.
	tellPause = 10 * time.Second
	tellings  = 360
	// maxPendingIDs is the maximum number of data IDs that are retried. Further IDs are sent only
	// once.
	maxTold = 10_000
	// maxIDsPerCall is the maximum number of data IDs in one message.
	perCall = 1000
)

// retryQueue broadcasts data IDs in the background until all other nodes have received them.
type telling struct {
	call  func(ctx context.Context, data []id.Data) error
	board *Board

	mu   sync.Mutex
	busy bool
	next map[id.Data]int  // remaining attempts by data ID
	over map[id.Data]bool // IDs canceled during the current attempt
}

// QueueDataChanged is like DataChanged, but returns immediately and retries in the background until
// all nodes have responded.
func (b *Board) Changed(data id.Data) {
	b.doubts.drop(data)
	b.changes.add(data)
}

// QueueDataSuspect is like DataSuspect, but returns immediately and retries in the background.
func (b *Board) Doubted(data id.Data) { b.doubts.add(data) }

// Close stops retrying queued broadcasts.
func (b *Board) Close() { b.closed.Do(func() { close(b.done) }) }

func (t *telling) add(data id.Data) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.put(data, tellings)
	if !t.busy {
		t.busy = true
		go t.run()
	}
}

// cancel stops retrying the given IDs.
func (t *telling) drop(all ...id.Data) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, data := range all {
		delete(t.next, data)
		if t.over != nil {
			t.over[data] = true
		}
	}
}

func (t *telling) put(data id.Data, times int) {
	if t.next == nil {
		t.next = map[id.Data]int{}
	}
	if len(t.next) >= maxTold {
		times = 1
	}
	t.next[data] = max(times, t.next[data])
}

// run sends pending IDs until none remain or the Broadcaster is closed.
func (t *telling) run() {
	for {
		t.mu.Lock()
		now := t.next
		t.next, t.busy, t.over = nil, len(now) > 0, map[id.Data]bool{}
		t.mu.Unlock()
		if len(now) == 0 {
			return
		}
		if t.tell(now) {
			continue
		}
		t.mu.Lock()
		for data, times := range now {
			if times > 1 && !t.over[data] {
				t.put(data, times-1)
			}
		}
		t.mu.Unlock()
		select {
		case <-t.board.done:
			return
		case <-time.After(tellPause):
		}
	}
}

// send broadcasts a batch once and reports whether all nodes received it.
func (t *telling) tell(now map[id.Data]int) bool {
	// an unreachable node may still be serving clients
	heard := !slices.ContainsFunc(t.board.others(), func(n cluster.NodeView) bool { return !n.Alive })
	for some := range slices.Chunk(slices.Collect(maps.Keys(now)), perCall) {
		heard = t.call(context.Background(), some) == nil && heard // each call has its own timeout
	}
	return heard
}
