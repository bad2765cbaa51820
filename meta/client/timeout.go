package client

import (
	"context"
	"sync"
	"time"
)

// lazyTimeout is like the context that context.WithTimeout returns, but starts its timer on first
// use. A query that local replicas can answer never uses its context, and starting and stopping a
// timer would be a measurable part of its cost.
type lazyTimeout struct {
	parent   context.Context
	deadline time.Time

	mu          sync.Mutex
	inner       context.Context // nil until first use
	cancelInner context.CancelFunc
	canceled    bool
}

// withLazyTimeout returns a context that expires after timeout. The caller must cancel it.
func withLazyTimeout(parent context.Context, timeout time.Duration) *lazyTimeout {
	return &lazyTimeout{parent: parent, deadline: time.Now().Add(timeout)}
}

// start returns the underlying context, and creates it if necessary.
func (c *lazyTimeout) start() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner == nil {
		c.inner, c.cancelInner = context.WithDeadline(c.parent, c.deadline)
		if c.canceled {
			c.cancelInner()
		}
	}
	return c.inner
}

func (c *lazyTimeout) cancel() {
	c.mu.Lock()
	c.canceled = true
	cancelInner := c.cancelInner
	c.mu.Unlock()
	if cancelInner != nil {
		cancelInner()
	}
}

// Deadline implements context.Context.
func (c *lazyTimeout) Deadline() (time.Time, bool) { return c.start().Deadline() }

// Done implements context.Context.
func (c *lazyTimeout) Done() <-chan struct{} { return c.start().Done() }

// Err implements context.Context.
func (c *lazyTimeout) Err() error { return c.start().Err() }

// Value implements context.Context. It must not bypass the underlying context, because package
// context uses Value to attach derived contexts to it.
func (c *lazyTimeout) Value(key any) any { return c.start().Value(key) }
