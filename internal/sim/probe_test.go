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
const probes = 24

var errNobody = errors.New("no node is ready")

// probe is a client that sends requests to all groups concurrently.
type probe struct {
	c       *cluster
	but     *node // receives no requests
	began   time.Time
	ctx     context.Context
	all     sync.WaitGroup
	mu      sync.Mutex
	slowest time.Duration
	failed  error
}

// probeGroups reads from and writes to the groups through any node except exclude. It fails the
// test if a group does not respond within timeout.
func (c *cluster) answers(after string, but *node, limit time.Duration) {
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	p := &probe{c: c, but: but, began: time.Now(), ctx: ctx}
	p.ask("a listing", func(e *object.Engine) error { // a listing queries every group
		_, err := e.List(ctx, object.ListRequest{Bucket: bucket, Limit: 1})
		return err
	})
	for i := range probes {
		next, key := c.ledger.next(10), fmt.Sprint("probe/", i)
		c.ledger.set(key, next)
		p.ask("a write of "+key, func(e *object.Engine) error {
			_, err := e.Put(ctx, object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(next.bytes()), Size: int64(next.size)})
			return err
		})
	}
	p.all.Wait()
	if p.failed != nil {
		c.t.Errorf("not all metadata groups responded within %s after %s: %v", limit, after, p.failed)
	}
	c.note("all groups responded after %s", p.slowest)
}

// startRetrying calls do in a new goroutine until it succeeds or the probe times out.
func (p *probe) ask(what string, do func(*object.Engine) error) {
	p.all.Go(func() {
		err := errNobody
		for ; err != nil && p.ctx.Err() == nil; time.Sleep(glance) {
			if e := p.c.engineBut(p.but); e != nil {
				err = do(e)
			}
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.slowest = max(p.slowest, time.Since(p.began)); err != nil {
			p.failed = fmt.Errorf("%s: %w", what, err)
		}
	})
}

// engineExcluding returns the engine of a ready node other than exclude, or nil.
func (c *cluster) engineBut(but *node) *object.Engine {
	for _, n := range c.nodes {
		if r := n.serving(); r != nil && n != but {
			return r.Engine
		}
	}
	return nil
}
