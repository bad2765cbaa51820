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

// probes are small objects: their writes need metadata groups alone. With so many keys, most groups have one.
const probes = 24

var errNobody = errors.New("no node serves")

// probe is a client that asks all groups at the same moment.
type probe struct {
	c       *cluster
	but     *node // is not asked
	began   time.Time
	ctx     context.Context
	all     sync.WaitGroup
	mu      sync.Mutex
	slowest time.Duration
	failed  error
}

// answers has all groups read and written, by way of nodes that are well, and has the test fail if one of them does not answer in time.
func (c *cluster) answers(after string, but *node, limit time.Duration) {
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	p := &probe{c: c, but: but, began: time.Now(), ctx: ctx}
	p.ask("a listing", func(e *object.Engine) error { // it asks all groups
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
		c.t.Errorf("not all metadata groups have answered %s after %s: %v", limit, after, p.failed)
	}
	c.note("all groups have answered after %s", p.slowest)
}

// ask does something until it succeeds or the time is over.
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

// engineBut is that of a node which serves, but for one.
func (c *cluster) engineBut(but *node) *object.Engine {
	for _, n := range c.nodes {
		if r := n.serving(); r != nil && n != but {
			return r.Engine
		}
	}
	return nil
}
