package trace

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/wait"
)

const (
	// MaxSubscriptions is the maximum number of listeners. Every listener subscribes on all nodes,
	// so the limit applies to the cluster as a whole.
	MaxSubscriptions = 16
	// MaxAdministratorSubscriptions is the limit for all listeners except root, and
	// MaxListenerSubscriptions is the limit for each of them. An administrator therefore cannot lock
	// out root or the other administrators.
	MaxAdministratorSubscriptions = 12
	MaxListenerSubscriptions      = 8
	// maxQueued is the maximum number of entries that a subscription buffers for its listener.
	maxQueued = 4096
	// gatherDelay is how long Take waits for more entries after the first one. It limits the number
	// of messages on a busy node.
	gatherDelay = 50 * time.Millisecond
	// MaxBatch is the maximum number of entries that Take returns. Even if JSON escapes every byte,
	// a batch fits in one message between nodes.
	MaxBatch = 128
)

// Errors returned by Subscribe and Take.
var (
	ErrTooManyListeners = errors.New("trace: too many listeners")
	ErrClosed           = errors.New("trace: the node is stopping")
)

// Hub distributes the finished requests of one node to its subscriptions. The zero value is ready
// to use, and a Hub is safe for concurrent use. On a nil Hub, HasListeners and ShouldPublish return
// false.
type Hub struct {
	subscriptions atomic.Pointer[[]*Subscription] // copied on write; nil if there are none
	history       history

	mu     sync.Mutex // serializes changes to subscriptions
	closed bool
}

// HasListeners reports whether any subscription exists.
func (h *Hub) HasListeners() bool { return h != nil && h.subscriptions.Load() != nil }

// ShouldPublish reports whether the hub has a listener or would retain a request with the given
// status and duration. Callers use it to avoid building a Request unnecessarily.
func (h *Hub) ShouldPublish(status int, took time.Duration) bool {
	return h.HasListeners() || h != nil && isNotable(status, took) && h.history.accepts(time.Now(), status, took)
}

// Publish sends a finished request to the matching subscriptions, and adds it to the history if it
// qualifies.
func (h *Hub) Publish(r *Request) {
	rec := newRecord(r, time.Now())
	h.history.add(rec)
	for _, s := range h.loadSubscriptions() {
		if s.filter.matches(rec) {
			s.Add(Batch{Entries: []Entry{rec.Entry}})
		}
	}
}

func (h *Hub) loadSubscriptions() []*Subscription {
	if all := h.subscriptions.Load(); all != nil {
		return *all
	}
	return nil
}

// Subscribe returns a subscription to the requests that match f. The caller must close it.
func (h *Hub) Subscribe(f Filter) (*Subscription, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		return nil, ErrClosed
	case !h.hasCapacity(f.Listener):
		return nil, ErrTooManyListeners
	}
	s := &Subscription{hub: h, filter: f, arrived: make(chan struct{}, 1), closed: make(chan struct{})}
	all := append(slices.Clone(h.loadSubscriptions()), s)
	h.subscriptions.Store(&all)
	return s, nil
}

// hasCapacity reports whether the listener may add a subscription.
func (h *Hub) hasCapacity(listener string) bool {
	all, administrators, own := h.loadSubscriptions(), 0, 0
	for _, s := range all {
		if s.filter.Listener != "" {
			administrators++
		}
		if s.filter.Listener == listener {
			own++
		}
	}
	return len(all) < MaxSubscriptions && (listener == "" || administrators < MaxAdministratorSubscriptions && own < MaxListenerSubscriptions)
}

// Close closes all subscriptions and rejects new ones, so that no listener delays a shutdown.
func (h *Hub) Close() {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	for _, s := range h.loadSubscriptions() {
		s.Close()
	}
}

// Batch holds consecutive entries, and the number of entries dropped since the previous batch.
type Batch struct {
	Entries []Entry `json:"entries,omitempty"`
	Dropped int64   `json:"dropped,omitempty"`
}

// Subscription is the queue of one listener. It is safe for concurrent use.
type Subscription struct {
	hub     *Hub
	filter  Filter
	arrived chan struct{} // capacity 1; signaled when the queue changes
	closed  chan struct{}

	mu    sync.Mutex
	queue Batch
}

// Add queues the entries of b without applying the filter. Entries that do not fit are counted as
// dropped.
func (s *Subscription) Add(b Batch) {
	s.mu.Lock()
	n := min(len(b.Entries), maxQueued-len(s.queue.Entries))
	s.queue.Entries = append(s.queue.Entries, b.Entries[:n]...)
	s.queue.Dropped += b.Dropped + int64(len(b.Entries)-n)
	s.mu.Unlock()
	wait.Signal(s.arrived)
}

// Take removes and returns the oldest entries. If there are none, it waits up to maxWait, and may
// then return an empty batch. It returns ErrClosed once the subscription is closed.
func (s *Subscription) Take(ctx context.Context, maxWait time.Duration) (Batch, error) {
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	for gathering := false; ; {
		select {
		case <-s.closed:
			return Batch{}, ErrClosed
		default:
		}
		switch n := s.queued(); {
		case ctx.Err() != nil:
			return Batch{}, ctx.Err()
		case n >= MaxBatch:
			return s.takeBatch(), nil
		case n > 0 && !gathering:
			gathering = true
			timer.Reset(min(maxWait, gatherDelay))
		}
		select {
		case <-timer.C:
			return s.takeBatch(), nil
		case <-s.arrived:
		case <-s.closed:
		case <-ctx.Done():
		}
	}
}

func (s *Subscription) queued() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue.Entries)
}

func (s *Subscription) takeBatch() Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.queue.Entries), MaxBatch)
	b := Batch{Entries: s.queue.Entries[:n:n], Dropped: s.queue.Dropped}
	s.queue = Batch{Entries: s.queue.Entries[n:]}
	return b
}

// Close ends the subscription. It is idempotent.
func (s *Subscription) Close() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.Index(h.loadSubscriptions(), s)
	if i < 0 {
		return
	}
	close(s.closed)
	if rest := slices.Delete(slices.Clone(h.loadSubscriptions()), i, i+1); len(rest) > 0 {
		h.subscriptions.Store(&rest)
	} else {
		h.subscriptions.Store(nil)
	}
}
