//go:build integration

package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/object"
)

// probeCount is the number of objects that a probe writes, enough to cover most groups. They are
// small, so the writes involve only the metadata groups.
const probeCount = 24

var errNoReadyNode = errors.New("no node is ready")

// probe is a client that sends requests to all groups concurrently.
type probe struct {
	c       *cluster
	exclude *node // receives no requests
	began   time.Time
	ctx     context.Context
	all     sync.WaitGroup
	mu      sync.Mutex
	slowest time.Duration
	failed  error
}

// probeGroups reads from and writes to the groups through any node except exclude. It fails the
// test if a group does not respond within timeout.
func (c *cluster) probeGroups(after string, exclude *node, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	p := &probe{c: c, exclude: exclude, began: time.Now(), ctx: ctx}
	p.startRetrying("a listing", func(e *object.Engine) error { // a listing queries every group
		_, err := e.List(ctx, object.ListRequest{Bucket: bucket, Limit: 1})
		return err
	})
	for i := range probeCount {
		next, key := c.ledger.next(10), fmt.Sprint("probe/", i)
		c.ledger.set(key, next)
		p.startRetrying("a write of "+key, func(e *object.Engine) error {
			_, err := e.Put(ctx, object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(next.bytes()), Size: int64(next.size)})
			return err
		})
	}
	p.all.Wait()
	if p.failed != nil {
		c.t.Errorf("not all metadata groups responded within %s after %s: %v", timeout, after, p.failed)
	}
	c.logEvent("all groups responded after %s", p.slowest)
}

// startRetrying calls do in a new goroutine until it succeeds or the probe times out.
func (p *probe) startRetrying(name string, do func(*object.Engine) error) {
	p.all.Go(func() {
		err := errNoReadyNode
		for ; err != nil && p.ctx.Err() == nil; time.Sleep(fastPollInterval) {
			if e := p.c.engineExcluding(p.exclude); e != nil {
				err = do(e)
			}
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.slowest = max(p.slowest, time.Since(p.began)); err != nil {
			p.failed = fmt.Errorf("%s: %w", name, err)
		}
	})
}

// engineExcluding returns the engine of a ready node other than exclude, or nil.
func (c *cluster) engineExcluding(exclude *node) *object.Engine {
	for _, n := range c.nodes {
		if r := n.readyServer(); r != nil && n != exclude {
			return r.Engine
		}
	}
	return nil
}
