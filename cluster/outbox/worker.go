package outbox

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// targetWorker delivers the events in one group's outboxes to one target, visiting the outboxes in
// round-robin order. It is guarded by the group's mutex.
type targetWorker struct {
	target  string
	waiting []*outboxState
	running bool
}

// enqueue schedules an outbox for delivery, starting a worker if necessary. g.mu must be held.
func (g *group) enqueue(b *outboxState) {
	if b.queued || b.backingOff || g.ctx.Err() != nil {
		return
	}
	l := g.workers[b.target]
	if l == nil {
		l = &targetWorker{target: b.target}
		g.workers[b.target] = l
	}
	b.queued = true
	l.waiting = append(l.waiting, b)
	if !l.running {
		l.running = true
		g.wg.Go(func() { g.runWorker(l) })
	}
}

// dequeue returns the worker's next outbox. If there is none, it removes the worker and returns
// nil.
func (g *group) dequeue(l *targetWorker) *outboxState {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(l.waiting) == 0 || g.ctx.Err() != nil {
		l.running = false
		delete(g.workers, l.target)
		return nil
	}
	b := l.waiting[0]
	l.waiting = l.waiting[1:]
	b.queued = false
	return b
}

// runWorker delivers events until the worker's queue is empty.
func (g *group) runWorker(l *targetWorker) {
	failures := 0
	for b := g.dequeue(l); b != nil; b = g.dequeue(l) {
		arrived, more, err := g.deliverPage(b)
		refused := errors.Is(err, ErrBucketRejected)
		g.mu.Lock()
		switch {
		case refused:
			g.backOffOutbox(b)
		case more || err != nil:
			g.enqueue(b)
		}
		g.mu.Unlock()
		if arrived > 0 {
			failures = 0
		}
		if err == nil || refused {
			continue
		}
		failures++
		if wait.Sleep(g.ctx, g.backoff(failures)) != nil {
			return
		}
	}
}

// backoff returns the delay after the given number of consecutive failures.
func (g *group) backoff(failures int) time.Duration {
	return wait.Backoff(failures, g.r.cfg.MinBackoff, g.r.cfg.MaxBackoff)
}

// backOffOutbox delays one outbox without blocking the target's other outboxes. g.mu must be held.
func (g *group) backOffOutbox(b *outboxState) {
	b.backingOff = true
	b.rejections++
	time.AfterFunc(g.backoff(b.rejections), func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		b.backingOff = false
		g.enqueue(b)
	})
}

// deliverPage sends one page of an outbox's events. It returns the number of events delivered, and
// reports whether more are waiting.
func (g *group) deliverPage(b *outboxState) (delivered int, more bool, err error) {
	if !g.isLeader() {
		return 0, false, nil
	}
	page, err := g.nextPage(b)
	if err != nil || len(page) == 0 {
		return 0, false, err
	}
	delivered, err = g.r.cfg.Receiver.Deliver(g.ctx, b.target, page)
	if errors.Is(err, ErrNoTarget) {
		more, err = g.dropEvents(b, page)
		return 0, more, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var denied error
	if errors.Is(err, ErrDenied) {
		denied, err = err, nil
	}
	if delivered > 0 {
		b.rejections = 0
		g.buffered -= b.advanceTo(page[delivered-1].Position + 1)
		if g.unacked += delivered; g.unacked >= maxAcked/2 {
			g.requestAck()
		}
	}
	if err != nil {
		g.buffered -= b.clearBuffer() // free the memory, because the outage may be long
	}
	g.recordDelivery(b.target, delivered, err, denied)
	return delivered, b.backlog() > 0, err
}

// nextPage returns the next events of an outbox, from the buffer if possible and otherwise from the
// group.
func (g *group) nextPage(b *outboxState) ([]*metapb.Event, error) {
	g.mu.Lock()
	page, from, tail := b.bufferedPage(), b.next, b.tail
	g.mu.Unlock()
	if len(page) > 0 {
		return page, nil
	}
	a, err := g.r.cfg.Metadata.Query(g.ctx, g.number, &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: &metapb.ReadOutbox{
		Bucket: b.bucket[:], Target: b.target, From: from, Limit: pageEvents}}})
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(a.Outboxes) == 0 {
		return a.Events, nil
	}
	o := a.Outboxes[0]
	g.recordOverflow(b, o, a.Events)
	if len(a.Events) == 0 { // delivered by an earlier leader, or dropped
		g.buffered -= b.advanceTo(max(o.Next, tail))
		return nil, nil
	}
	b.tail, b.oldestMs = max(b.tail, o.Next), a.Events[0].TimeMs
	if b.next == 0 {
		b.acked = o.First
	}
	if first := a.Events[0].Position; first > b.next {
		g.buffered -= b.advanceTo(first)
	}
	return a.Events, nil
}

// recordOverflow counts the events that a full outbox has dropped. It logs a warning for the first
// drop, and no further warning until the outbox has been empty.
func (g *group) recordOverflow(b *outboxState, o *metapb.Outbox, remaining []*metapb.Event) {
	if o.Dropped <= b.dropped {
		return
	}
	if len(remaining) == 0 || o.DroppedMs < remaining[0].TimeMs { // the drops predate the current backlog
		b.dropped = o.Dropped
		return
	}
	g.r.counts.update(b.target, func(c *TargetStats) { c.Dropped += o.Dropped - b.dropped })
	if b.dropped == 0 {
		g.r.cfg.Logger.Warn("outbox is full because its target is not accepting events; dropping the oldest events", "target", b.target, "bucket", o.BucketName, "group", g.number)
	}
	b.dropped = o.Dropped
}

// dropEvents discards a page of events whose target was removed.
func (g *group) dropEvents(b *outboxState, page []*metapb.Event) (more bool, err error) {
	end := page[len(page)-1].Position + 1
	ack := &metapb.AckEvents{Acked: []*metapb.Acked{
		{Bucket: b.bucket[:], Target: b.target, Next: page[0].Position}, // earlier events were delivered
		{Bucket: b.bucket[:], Target: b.target, Next: end, Dropped: true}}}
	if err := g.commitAck(g.ctx, ack); err != nil {
		return false, err
	}
	g.r.cfg.Logger.Warn("dropping events because their target was removed; remove it from the bucket's notification configuration",
		"target", b.target, "bucket", page[0].GetSource().GetBucket(), "events", len(page))
	g.r.counts.update(b.target, func(c *TargetStats) { c.Dropped += uint64(len(page)) })
	g.mu.Lock()
	defer g.mu.Unlock()
	g.buffered -= b.advanceTo(end)
	b.acked = max(b.acked, end)
	b.dropped += uint64(len(page))
	return b.backlog() > 0, nil
}

func (g *group) commitAck(ctx context.Context, ack *metapb.AckEvents) error {
	_, err := g.r.cfg.Metadata.Apply(ctx, g.number, &metapb.Command{NowMs: g.r.cfg.Now().UnixMilli(), Op: &metapb.Command_AckEvents{AckEvents: ack}})
	return err
}
