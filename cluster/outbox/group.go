package outbox

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// group holds the delivery state of a metadata group that this node leads. The state is valid for a
// single Raft term.
type group struct {
	runner *Runner
	number uint32
	term   uint64
	ctx    context.Context //nolint:containedctx // a term ends as a request does, and lanes begin and end within it
	cancel context.CancelFunc
	wg     sync.WaitGroup // running workers
	ackNow chan struct{}  // signals that enough events are waiting for acknowledgment
	loaded bool           // loadOutboxes has succeeded

	mu            sync.Mutex
	boxes         map[outboxKey]*outboxState
	workers       map[string]*targetWorker
	laneQueues    map[string]*laneQueue    // by target
	deferred      int                      // events in lanes
	buffered      int                      // events in memory
	unacked       int                      // events delivered but not yet acknowledged
	targetUpdates map[string]*targetUpdate // stored with the next acknowledgment
}

// step schedules the stored events if that has not succeeded yet, and acknowledges delivered
// events.
func (g *group) step(ctx context.Context) error {
	if !g.loaded {
		if err := g.loadOutboxes(ctx); err != nil {
			return fmt.Errorf("outbox: list the outboxes of group %d: %w", g.number, err)
		}
		g.loaded = true
	}
	return cmp.Or(g.detectDroppedLaneEvents(ctx), g.acknowledge(ctx))
}

// stop cancels the deliveries and waits for them. If this node is still the leader, stop then
// acknowledges the delivered events.
func (g *group) stop() {
	g.mu.Lock() // prevents new workers from starting
	g.cancel()
	g.mu.Unlock()
	g.wg.Wait()
	if g.isLeader() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(g.ctx), finalAckTimeout)
		defer cancel()
		_ = g.acknowledge(ctx) // at worst, the next leader delivers the events again
	}
	g.runner.mu.Lock()
	defer g.runner.mu.Unlock()
	delete(g.runner.groups, g.number)
}

func (g *group) isLeader() bool { return g.runner.cfg.Groups.Term(g.number) == g.term }

// loadOutboxes lists the group's outboxes and schedules the non-empty ones for delivery.
func (g *group) loadOutboxes(ctx context.Context) error {
	q := &metapb.ListOutboxes{Limit: listPageSize}
	var all []*metapb.Outbox
	for {
		a, err := g.runner.cfg.Metadata.Query(ctx, g.number, &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: q}})
		if err != nil {
			return err
		}
		all = append(all, a.Outboxes...)
		if !a.Truncated || len(a.Outboxes) == 0 {
			break
		}
		last := a.Outboxes[len(a.Outboxes)-1]
		q = &metapb.ListOutboxes{AfterBucket: last.Bucket, AfterTarget: last.Target, Limit: listPageSize}
	}
	g.expireDropCounts(ctx, all)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, o := range all {
		name := outboxKey{target: o.Target}
		copy(name.bucket[:], o.Bucket)
		if o.Len() == 0 || g.boxes[name] != nil {
			continue
		}
		b := &outboxState{outboxKey: name, next: o.Oldest(), acked: o.First, retained: o.Retained, tail: o.Next, oldestMs: o.OldestMs, dropped: o.Dropped}
		g.boxes[name] = b
		g.enqueue(b)
	}
	return nil
}

// expireDropCounts deletes the empty outboxes that last dropped an event more than
// dropCountRetention ago.
func (g *group) expireDropCounts(ctx context.Context, outboxes []*metapb.Outbox) {
	ack := &metapb.AckEvents{}
	before := g.runner.cfg.Now().Add(-dropCountRetention).UnixMilli()
	for _, o := range outboxes {
		if o.Len() == 0 && o.DroppedMs < before && len(ack.Acked) < maxAckedBoxes {
			ack.Acked = append(ack.Acked, &metapb.Acked{Bucket: o.Bucket, Target: o.Target, Forget: true})
		}
	}
	if len(ack.Acked) > 0 {
		_ = g.commitAck(ctx, ack) // best effort; the next leader retries
	}
}

// addEvents records newly applied events and schedules them for delivery.
func (g *group) addEvents(events []fsm.EventRecord) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range events {
		bucket, target, e, err := p.Event()
		if err != nil {
			g.runner.cfg.Logger.Error("cannot decode an event", "group", g.number, "error", err)
			continue
		}
		b := g.getOrCreateOutbox(bucket, target)
		g.buffered += b.addEvent(e, g.buffered < maxBufferedPerGroup)
		g.enqueue(b)
	}
}

// getOrCreateOutbox returns the state of an outbox, creating it if necessary. g.mu must be held.
func (g *group) getOrCreateOutbox(bucket id.Bucket, target string) *outboxState {
	name := outboxKey{bucket, target}
	b := g.boxes[name]
	if b == nil {
		b = &outboxState{outboxKey: name}
		g.boxes[name] = b
	}
	return b
}
