package log

import (
	"sync"

	"holdfast/internal/wait"
)

// entry is a record waiting to be written.
type entry struct {
	kind  uint8
	parts [][]byte
	size  int    // payload size
	sum   uint64 // payload checksum
	done  func(Pos, error)
}

// queue passes entries from many goroutines to the writer. Its size is limited in bytes.
type queue struct {
	mu       sync.Mutex
	hasSpace sync.Cond // signaled when the writer takes the entries
	wake     chan struct{}
	entries  []entry
	spare    []entry // the writer's previous slice, kept for reuse
	bytes    int64
	limit    int64
	closed   bool
}

func (q *queue) init(limit int64) {
	q.hasSpace.L = &q.mu
	q.wake = make(chan struct{}, 1)
	q.limit = limit
}

// push appends e, blocking while the queue is full. It returns false if the queue is closed.
func (q *queue) push(e entry) bool {
	q.mu.Lock()
	for q.bytes > q.limit && !q.closed {
		q.hasSpace.Wait()
	}
	if q.closed {
		q.mu.Unlock()
		return false
	}
	q.entries = append(q.entries, e)
	q.bytes += int64(e.size)
	q.mu.Unlock()
	wait.Signal(q.wake)
	return true
}

// takeAll removes and returns all entries, blocking until there is at least one. It returns nil
// once the queue is closed and empty. The slice is valid until the next call.
func (q *queue) takeAll() []entry {
	for {
		if all, closed := q.tryTakeAll(); len(all) > 0 || closed {
			return all
		}
		<-q.wake
	}
}

func (q *queue) tryTakeAll() (entries []entry, closed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.entries) == 0 {
		return nil, q.closed
	}
	entries = q.entries
	q.entries, q.spare = q.spare[:0], entries
	q.bytes = 0
	q.hasSpace.Broadcast()
	return entries, false
}

// isEmpty reports whether no entries are queued.
func (q *queue) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries) == 0
}

func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	q.hasSpace.Broadcast()
	q.mu.Unlock()
	wait.Signal(q.wake)
}
