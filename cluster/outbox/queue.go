package outbox

import (
	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

type outboxKey struct {
	bucket id.Bucket
	target string
}

// outboxState is the in-memory state of one outbox. It is guarded by the group's mutex.
type outboxState struct {
	outboxKey
	next     uint64          // position of the next event to deliver, or 0 if it must be read from the group
	acked    uint64          // all earlier positions are acknowledged
	tail     uint64          // position after the newest known event
	buffered []*metapb.Event // consecutive events starting at next; the rest are only in the group's tables
	oldestMs int64           // time of the oldest undelivered event in Unix milliseconds, or 0 if unknown
	dropped  uint64          // last known count of events dropped by the group

	queued     bool // in its worker's queue
	rejections int  // consecutive times that the target rejected the bucket
	backingOff bool // waiting for the backoff to end
}

// addEvent records a newly applied event, and buffers it if canBuffer is set and the event is next
// in sequence. It returns the change in the number of buffered events.
func (b *outboxState) addEvent(e *metapb.Event, canBuffer bool) (delta int) {
	if fsm.IsFirstEvent(e) { // the outbox was empty, so no earlier event is pending
		delta = -b.clearBuffer()
		b.next, b.acked = e.Position, e.Position
	}
	if b.next == b.tail || fsm.IsFirstEvent(e) {
		b.oldestMs = e.TimeMs
	}
	b.tail = max(b.tail, e.Position+1)
	if b.next == 0 || e.Position != b.next+uint64(len(b.buffered)) || len(b.buffered) >= maxBufferedPerOutbox || !canBuffer {
		return delta
	}
	b.buffered = append(b.buffered, e)
	return delta + 1
}

// bufferedPage returns up to one page of buffered events.
func (b *outboxState) bufferedPage() []*metapb.Event {
	return b.buffered[:min(len(b.buffered), pageEvents)]
}

// advanceTo marks all events before the given position as delivered. It returns the number of
// events released from the buffer.
func (b *outboxState) advanceTo(next uint64) (freed int) {
	b.next = max(b.next, next)
	b.tail = max(b.tail, b.next)
	for freed < len(b.buffered) && b.buffered[freed].Position < b.next {
		freed++
	}
	clear(b.buffered[:freed])
	if b.buffered = b.buffered[freed:]; len(b.buffered) == 0 {
		b.buffered = nil
	} else {
		b.oldestMs = b.buffered[0].TimeMs
	}
	return freed
}

// clearBuffer discards the buffered events, so that the next page is read from the group's tables.
// It returns the number of events discarded.
func (b *outboxState) clearBuffer() (freed int) {
	freed = len(b.buffered)
	b.buffered = nil
	return freed
}

// backlog returns the number of events that are known to be undelivered.
func (b *outboxState) backlog() uint64 {
	if b.next == 0 {
		return 0
	}
	return b.tail - min(b.tail, b.next)
}
