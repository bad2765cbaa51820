package outbox

import (
	"time"

	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

type boxName struct {
	bucket id.Bucket
	target string
}

// outboxState is the in-memory state of one outbox. It is guarded by the group's mutex.
type box struct {
	boxName
	next  uint64          // position of the next event to deliver, or 0 if it must be read from the group
	acked uint64          // all earlier positions are acknowledged
	tail  uint64          // position after the newest known event
	ahead []*metapb.Event // consecutive events starting at next; the rest are only in the group's tables
	since int64           // Unix milliseconds of the oldest undelivered event, or 0 if unknown
	lost  uint64          // last known count of events dropped by the group

	waiting bool          // in its worker's queue
	pause   time.Duration // current delay after the target rejected the bucket, or 0
	resting bool          // waiting for the backoff to end
}

// addEvent records a newly applied event, and buffers it if canBuffer is set and the event is next
// in sequence. It returns the change in the number of buffered events.
func (b *box) take(e *metapb.Event, room bool) (more int) {
	if fsm.First(e) { // the outbox was empty, so all earlier events are done
		more = -b.forget()
		b.next, b.acked = e.Position, e.Position
	}
	if b.next == b.tail || fsm.First(e) {
		b.since = e.TimeMs
	}
	b.tail = max(b.tail, e.Position+1)
	if b.next == 0 || e.Position != b.next+uint64(len(b.ahead)) || len(b.ahead) >= maxAhead || !room {
		return more
	}
	b.ahead = append(b.ahead, e)
	return more + 1
}

// bufferedPage returns up to one page of buffered events.
func (b *box) page() []*metapb.Event { return b.ahead[:min(len(b.ahead), pageEvents)] }

// advanceTo marks all events before position next as delivered. It returns the number of events
// released from the buffer.
func (b *box) arrived(next uint64) (freed int) {
	b.next = max(b.next, next)
	b.tail = max(b.tail, b.next)
	for freed < len(b.ahead) && b.ahead[freed].Position < b.next {
		freed++
	}
	clear(b.ahead[:freed])
	if b.ahead = b.ahead[freed:]; len(b.ahead) == 0 {
		b.ahead = nil
	} else {
		b.since = b.ahead[0].TimeMs
	}
	return freed
}

// clearBuffer discards the buffered events, so that the next page is read from the group's tables.
// It returns their number.
func (b *box) forget() (freed int) {
	freed = len(b.ahead)
	b.ahead = nil
	return freed
}

// backlog returns the number of events that are known to be undelivered.
func (b *box) backlog() uint64 {
	if b.next == 0 {
		return 0
	}
	return b.tail - min(b.tail, b.next)
}
