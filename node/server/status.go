package server

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/node"
	"holdfast/node/messages"
	"holdfast/proto/nodepb"
)

// statusTimeout is how long a drive may take to report its status. A slower drive is assumed to be
// blocked in a system call, and is reported to peers as offline.
const statusTimeout = time.Second

// statusFetcher queries a drive's status. It runs at most one query at a time, so that queries do
// not accumulate on a hung drive.
type statusFetcher struct {
	mu      sync.Mutex
	pending chan struct{} // closed when the query in flight returns; nil if there is none
	last    node.Status
}

// fetch returns the drive's status. If ctx is done first, it returns the last known status and
// false.
func (c *statusFetcher) fetch(ctx context.Context, d node.Drive) (s node.Status, ok bool) {
	c.mu.Lock()
	if c.pending == nil {
		done := make(chan struct{})
		c.pending = done
		go func() {
			s := d.Status()
			c.mu.Lock()
			c.last, c.pending = s, nil
			c.mu.Unlock()
			close(done)
		}()
	}
	pending := c.pending
	c.mu.Unlock()
	select {
	case <-pending:
		ok = true
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last, ok
}

// driveStatuses returns the status of every local drive, the node's current time and its broken
// links.
func (s *Server) driveStatuses(ctx context.Context, req *nodepb.Poll) (*nodepb.Statuses, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	resp := &nodepb.Statuses{Node: s.cfg.Node[:], Padding: req.GetPadding()}
	if s.cfg.ExchangeLinks != nil {
		resp.Links = s.cfg.ExchangeLinks(req.GetLinks())
	}
	var (
		mu  sync.Mutex
		all sync.WaitGroup
	)
	for _, l := range s.allGates() {
		all.Go(func() {
			status, ok := l.status.fetch(ctx, l.drive)
			if !ok {
				status.ID, status.Out, status.Reason = l.name, true, "the drive is not responding"
			}
			mu.Lock()
			defer mu.Unlock()
			resp.Drives = append(resp.Drives, messages.FromStatus(status))
		})
	}
	all.Wait()
	slices.SortFunc(resp.Drives, func(a, b *nodepb.Status) int { return bytes.Compare(a.Id, b.Id) })
	resp.ClockMs = s.cfg.Now().UnixMilli()
	return resp, nil
}
