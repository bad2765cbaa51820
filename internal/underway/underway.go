// Package inflight counts operations in progress. Unlike with sync.WaitGroup, an operation may
// start while another goroutine is waiting.
package underway

import (
	"sync"
	"sync/atomic"
)

// Counter counts the operations in progress. The zero value is ready to use, and it is safe for
// concurrent use.
type Count struct {
	n    atomic.Int64
	mu   sync.Mutex
	none chan struct{} // closed when n drops to 0; nil if there are no waiters
}

// Add records the start of n operations.
func (c *Count) Add(n int) { c.n.Add(int64(n)) }

// Done records the end of one operation.
func (c *Count) Done() {
	if c.n.Add(-1) > 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.none != nil {
		close(c.none)
		c.none = nil
	}
}

// Go runs work in a new goroutine and counts it as an operation.
func (c *Count) Go(work func()) {
	c.Add(1)
	go func() {
		defer c.Done()
		work()
	}()
}

// Wait blocks until no operation is in progress.
func (c *Count) Wait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.n.Load() > 0 {
		if c.none == nil {
			c.none = make(chan struct{})
		}
		none := c.none
		c.mu.Unlock()
		<-none
		c.mu.Lock()
	}
}
