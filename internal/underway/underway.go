// Package underway counts work that may begin while somebody waits for its end. A sync.WaitGroup panics then.
package underway

import (
	"sync"
	"sync/atomic"
)

// Count is the work that has begun and not ended. The zero value is ready. Safe for concurrent use.
type Count struct {
	n    atomic.Int64
	mu   sync.Mutex
	none chan struct{} // closed when n falls to 0; nil while nobody waits
}

// Add notes that n pieces of work begin.
func (c *Count) Add(n int) { c.n.Add(int64(n)) }

// Done notes that one has ended.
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

// Go does work on a goroutine of its own.
func (c *Count) Go(work func()) {
	c.Add(1)
	go func() {
		defer c.Done()
		work()
	}()
}

// Wait returns at a moment at which no work is under way.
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
