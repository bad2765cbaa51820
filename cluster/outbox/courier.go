package outbox

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/beat"
	"holdfast/proto/metapb"
)

// targetWorker delivers one group's outboxes to one target, round-robin. It is guarded by the
// group's mutex.
type courier struct {
	target  string
	waiting []*box
	running bool
}

// enqueue schedules an outbox for delivery, starting a worker if necessary. g.mu must be held.
func (g *group) enqueue(b *box) {
	if b.waiting || b.resting || g.ctx.Err() != nil {
		return
	}
	l := g.couriers[b.target]
	if l == nil {
		l = &courier{target: b.target}
		g.couriers[b.target] = l
	}
	b.waiting = true
	l.waiting = append(l.waiting, b)
	if !l.running {
		l.running = true
		g.all.Go(func() { g.drain(l) })
	}
}

// dequeue returns the worker's next outbox. If there is none, it removes the worker and returns
// nil.
func (g *group) next(l *courier) *box {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(l.waiting) == 0 || g.ctx.Err() != nil {
		l.running = false
		delete(g.couriers, l.target)
		return nil
	}
	b := l.waiting[0]
	l.waiting = l.waiting[1:]
	b.waiting = false
	return b
}

// runWorker delivers events until the worker's queue is empty.
func (g *group) drain(l *courier) {
	var pause time.Duration
	for b := g.next(l); b != nil; b = g.next(l) {
		arrived, more, err := g.deliver(b)
		refused := errors.Is(err, ErrBucket)
		g.mu.Lock()
		switch {
		case refused:
			g.restAlone(b)
		case more || err != nil:
			g.enqueue(b)
		}
		g.mu.Unlock()
		if arrived > 0 {
			pause = 0
		}
		if err == nil || refused {
			continue
		}
		pause = g.longer(pause)
		if beat.Pause(g.ctx, pause) != nil {
			return
		}
	}
}

// nextBackoff doubles backoff, within the configured limits.
func (g *group) longer(pause time.Duration) time.Duration {
	return min(g.r.cfg.LongestPause, max(g.r.cfg.FirstPause, 2*pause))
}

// backOffOutbox delays one outbox without blocking the target's other outboxes. g.mu must be held.
func (g *group) restAlone(b *box) {
	b.resting, b.pause = true, g.longer(b.pause)
	time.AfterFunc(b.pause, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		b.resting = false
		g.enqueue(b)
	})
}

// deliverPage sends one page of an outbox's events. more reports whether further events are
// waiting.
func (g *group) deliver(b *box) (arrived int, more bool, err error) {
	if !g.led() {
		return 0, false, nil
	}
	page, err := g.page(b)
	if err != nil || len(page) == 0 {
		return 0, false, err
	}
	arrived, err = g.r.cfg.Receiver.Deliver(g.ctx, b.target, page)
	if errors.Is(err, ErrNoTarget) {
		more, err = g.giveUp(b, page)
		return 0, more, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var denied error
	if errors.Is(err, ErrDenied) {
		denied, err = err, nil
	}
	if arrived > 0 {
		b.pause = 0
		g.ahead -= b.arrived(page[arrived-1].Position + 1)
		if g.unsaid += arrived; g.unsaid >= maxAcked/2 {
			g.hurry()
		}
	}
	if err != nil {
		g.ahead -= b.forget() // free the memory, because the outage may be long
	}
	g.tell(b.target, arrived, err, denied)
	return arrived, b.backlog() > 0, err
}

// nextPage returns the next events of an outbox, from the buffer if possible and otherwise from the
// group.
func (g *group) page(b *box) ([]*metapb.Event, error) {
	g.mu.Lock()
	page, from, tail := b.page(), b.next, b.tail
	g.mu.Unlock()
	if len(page) > 0 {
		return page, nil
	}
	a, err := g.r.cfg.Metadata.Ask(g.ctx, g.number, &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: &metapb.ReadOutbox{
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
	g.noteDropped(b, o, a.Events)
	if len(a.Events) == 0 { // delivered by an earlier leader, or dropped
		g.ahead -= b.arrived(max(o.Next, tail))
		return nil, nil
	}
	b.tail, b.since = max(b.tail, o.Next), a.Events[0].TimeMs
	if b.next == 0 {
		b.acked = o.First
	}
	if first := a.Events[0].Position; first > b.next {
		g.ahead -= b.arrived(first)
	}
	return a.Events, nil
}

// recordOverflow counts the events that a full outbox has dropped. It logs a warning only once
// until the outbox is empty again.
func (g *group) noteDropped(b *box, o *metapb.Outbox, left []*metapb.Event) {
	if o.Dropped <= b.lost {
		return
	}
	if len(left) == 0 || o.DroppedMs < left[0].TimeMs { // the drops predate the current backlog
		b.lost = o.Dropped
		return
	}
	g.r.counts.of(b.target, func(c *Counts) { c.Dropped += o.Dropped - b.lost })
	if b.lost == 0 {
		g.r.cfg.Logger.Warn("outbox is full because its target is not accepting events; dropping the oldest events", "target", b.target, "bucket", o.BucketName, "group", g.number)
	}
	b.lost = o.Dropped
}

// dropEvents discards a page of events whose target was removed.
func (g *group) giveUp(b *box, page []*metapb.Event) (more bool, err error) {
	end := page[len(page)-1].Position + 1
	ack := &metapb.AckEvents{Acked: []*metapb.Acked{
		{Bucket: b.bucket[:], Target: b.target, Next: page[0].Position}, // earlier events were delivered
		{Bucket: b.bucket[:], Target: b.target, Next: end, Dropped: true}}}
	if err := g.apply(g.ctx, ack); err != nil {
		return false, err
	}
	g.r.cfg.Logger.Warn("dropping events because their target was removed; remove it from the bucket's notification configuration",
		"target", b.target, "bucket", page[0].GetSource().GetBucket(), "events", len(page))
	g.r.counts.of(b.target, func(c *Counts) { c.Dropped += uint64(len(page)) })
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ahead -= b.arrived(end)
	b.acked = max(b.acked, end)
	b.lost += uint64(len(page))
	return b.backlog() > 0, nil
}

func (g *group) apply(ctx context.Context, ack *metapb.AckEvents) error {
	_, err := g.r.cfg.Metadata.Apply(ctx, g.number, &metapb.Command{NowMs: g.r.cfg.Now().UnixMilli(), Op: &metapb.Command_AckEvents{AckEvents: ack}})
	return err
}
