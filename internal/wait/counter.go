package wait

import (
	"sync"
	"sync/atomic"
)

// Counter counts the operations in progress. It is like sync.WaitGroup, except that an operation
// may start while another goroutine is waiting.
//
// The zero value is ready to use. A Counter is safe for concurrent use.
type Counter struct {
	n    atomic.Int64
	mu   sync.Mutex
	idle chan struct{} // closed when n drops to 0; nil if there are no waiters
}

// Add records the start of n operations.
func (c *Counter) Add(n int) { c.n.Add(int64(n)) }

// Done records the end of one operation.
func (c *Counter) Done() {
	if c.n.Add(-1) > 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle != nil {
		close(c.idle)
		c.idle = nil
	}
}

// Go runs work in a new goroutine and counts it as an operation.
func (c *Counter) Go(work func()) {
	c.Add(1)
	go func() {
		defer c.Done()
		work()
	}()
}

// Wait blocks until no operation is in progress.
func (c *Counter) Wait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.n.Load() > 0 {
		if c.idle == nil {
			c.idle = make(chan struct{})
		}
		none := c.idle
		c.mu.Unlock()
		<-none
		c.mu.Lock()
	}
}
