package outbox

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// group holds the delivery state of one metadata group for a single term in which this node is the
// leader.
type group struct {
	r      *Runner
	number uint32
	term   uint64
	ctx    context.Context //nolint:containedctx // a term ends as a request does, and lanes begin and end within it
	cancel context.CancelFunc
	all    sync.WaitGroup // running workers
	full   chan struct{}  // signals that enough events are waiting for acknowledgment

	mu       sync.Mutex
	boxes    map[boxName]*box
	couriers map[string]*courier
	ahead    int              // events in memory
	unsaid   int              // events delivered but not yet acknowledged
	news     map[string]*news // stored with the next acknowledgment
}

// run delivers the group's events until this node loses leadership or ctx is done.
func (g *group) run(ctx context.Context) {
	defer func() {
		g.mu.Lock() // prevents new workers from starting
		g.cancel()
		g.mu.Unlock()
		g.all.Wait()
		if g.led() {
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastAck)
			defer cancel()
			g.acknowledge(last)
		}
	}()
	for {
		err := g.list(g.ctx)
		if err == nil {
			break
		}
		g.r.cfg.Logger.Debug("cannot read the outboxes of a group; will retry", "group", g.number, "error", err)
		if beat.Pause(g.ctx, beat.In(pollEvery)) != nil || !g.led() {
			return
		}
	}
	for g.led() && g.rest() {
		g.acknowledge(g.ctx)
	}
}

// waitForNextAck blocks until the next acknowledgment is due. It returns false if the group's
// context is done.
func (g *group) rest() bool {
	t := time.NewTimer(beat.In(g.r.cfg.AckEvery))
	defer t.Stop()
	select {
	case <-g.full:
	case <-t.C:
	case <-g.ctx.Done():
	}
	return g.ctx.Err() == nil
}

func (g *group) led() bool { return g.r.cfg.Groups.Term(g.number) == g.term }

// loadOutboxes lists the group's outboxes and schedules the non-empty ones for delivery.
func (g *group) list(ctx context.Context) error {
	q := &metapb.ListOutboxes{Limit: listPage}
	var all []*metapb.Outbox
	for {
		a, err := g.r.cfg.Metadata.Ask(ctx, g.number, &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: q}})
		if err != nil {
			return err
		}
		all = append(all, a.Outboxes...)
		if !a.Truncated || len(a.Outboxes) == 0 {
			break
		}
		last := a.Outboxes[len(a.Outboxes)-1]
		q = &metapb.ListOutboxes{AfterBucket: last.Bucket, AfterTarget: last.Target, Limit: listPage}
	}
	g.forgetOld(ctx, all)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, o := range all {
		name := boxName{target: o.Target}
		copy(name.bucket[:], o.Bucket)
		if o.First == o.Next || g.boxes[name] != nil {
			continue
		}
		b := &box{boxName: name, next: o.First, acked: o.First, tail: o.Next, since: o.OldestMs, lost: o.Dropped}
		g.boxes[name] = b
		g.enqueue(b)
	}
	return nil
}

// expireDropCounts deletes empty outboxes that last dropped events more than dropCountRetention
// ago.
func (g *group) forgetOld(ctx context.Context, all []*metapb.Outbox) {
	ack := &metapb.AckEvents{}
	before := g.r.cfg.Now().Add(-forgetAfter).UnixMilli()
	for _, o := range all {
		if o.First == o.Next && o.DroppedMs < before && len(ack.Acked) < maxAckedBoxes {
			ack.Acked = append(ack.Acked, &metapb.Acked{Bucket: o.Bucket, Target: o.Target, Forget: true})
		}
	}
	if len(ack.Acked) > 0 {
		_ = g.apply(ctx, ack) // best effort; the next leader retries
	}
}

// addEvents records newly applied events and schedules them for delivery.
func (g *group) take(events []fsm.Posted) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range events {
		bucket, target, e, err := p.Event()
		if err != nil {
			g.r.cfg.Logger.Error("cannot decode an event", "group", g.number, "error", err)
			continue
		}
		b := g.box(bucket, target)
		g.ahead += b.take(e, g.ahead < maxAheadAll)
		g.enqueue(b)
	}
}

// getOrCreateOutbox returns the state of an outbox, creating it if necessary. g.mu must be held.
func (g *group) box(bucket id.Bucket, target string) *box {
	name := boxName{bucket, target}
	b := g.boxes[name]
	if b == nil {
		b = &box{boxName: name}
		g.boxes[name] = b
	}
	return b
}
