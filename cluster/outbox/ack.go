package outbox

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// targetUpdate holds a target's delivery results that have not been stored yet.
type targetUpdate struct {
	successMs, errorMs int64
	reason             string
}

// requestAck triggers an acknowledgment without waiting for the next interval.
func (g *group) requestAck() {
	wait.Signal(g.ackNow)
}

// acknowledge removes delivered events from the outboxes and stores the delivery state of each
// target.
func (g *group) acknowledge(ctx context.Context) error {
	for {
		ack, boxes, more := g.buildAck()
		if len(ack.Acked) == 0 && len(ack.States) == 0 {
			return nil
		}
		if err := g.commitAck(ctx, ack); err != nil {
			return err
		}
		g.markAcked(ack, boxes)
		if !more {
			return nil
		}
	}
}

// buildAck collects as many pending acknowledgments as fit in one command, and reports whether more
// remain.
func (g *group) buildAck() (ack *metapb.AckEvents, boxes []*outboxState, more bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	ack = &metapb.AckEvents{}
	left := uint64(maxAcked)
	for _, b := range g.boxes {
		limit, retain := b.ackLimit(g.maxRetained())
		retained := uint64(len(b.retained)) // they count toward the size of the command
		switch {
		case limit <= b.acked && countBefore(b.retained, limit) == len(retain): // nothing to remove
			continue
		case left <= retained || len(boxes) == maxAckedBoxes:
			more = true
			continue
		}
		next := min(limit, b.acked+left-retained)
		left -= retained + next - min(next, b.acked)
		ack.Acked = append(ack.Acked, &metapb.Acked{Bucket: b.bucket[:], Target: b.target, Next: next, Retain: retain[:countBefore(retain, next)]})
		boxes = append(boxes, b)
		more = more || next < limit
	}
	for target, n := range g.targetUpdates {
		ack.States = append(ack.States, &metapb.TargetState{Target: target, SuccessMs: n.successMs, ErrorMs: n.errorMs, Error: n.reason})
		delete(g.targetUpdates, target)
		if len(ack.States) == maxStates {
			break
		}
	}
	return ack, boxes, more
}

// markAcked records a committed acknowledgment, and drops the in-memory state of outboxes that are
// now empty.
func (g *group) markAcked(ack *metapb.AckEvents, boxes []*outboxState) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, b := range boxes {
		acked := ack.Acked[i]
		g.advanceAcked(b, acked.Next)
		b.retained = slices.Concat(acked.Retain, b.retained[countBefore(b.retained, acked.Next):])
		if b.acked == b.next && len(b.retained) == 0 && b.backlog() == 0 && !b.queued && !b.backingOff {
			delete(g.boxes, b.outboxKey)
		}
	}
}

// countBefore returns the number of sorted positions that are less than limit.
func countBefore(positions []uint64, limit uint64) int {
	n, _ := slices.BinarySearch(positions, limit)
	return n
}

// advanceAcked records that an outbox stores only retained events before the given position. g.mu
// must be held.
func (g *group) advanceAcked(box *outboxState, position uint64) {
	if position > box.acked {
		g.unacked -= int(min(position-box.acked, uint64(max(g.unacked, 0))))
		box.acked = position
	}
}

// maxErrorBytes is the maximum length of a stored error message.
const maxErrorBytes = 500

// recordDelivery records the result of a delivery attempt. It returns err, or nil if err is a
// denial, which needs no retry. g.mu must be held.
func (g *group) recordDelivery(target string, delivered int, err error) error {
	var deniedErr error
	if errors.Is(err, ErrDenied) {
		deniedErr, err = err, nil
	}
	n := g.targetUpdates[target]
	if n == nil {
		n = &targetUpdate{}
		g.targetUpdates[target] = n
	}
	now := g.runner.cfg.Now().UnixMilli()
	if delivered > 0 && deniedErr == nil {
		n.successMs = now
	}
	if reason := cmp.Or(err, deniedErr); reason != nil && g.ctx.Err() == nil {
		text := reason.Error()
		n.errorMs, n.reason = now, strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "")
	}
	if g.ctx.Err() == nil {
		g.runner.recordAttempt(target, delivered, err)
	}
	return err
}
