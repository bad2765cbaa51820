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
	next     uint64          // position of the next event to deliver or defer, or 0 if it must be read from the group
	acked    uint64          // all earlier positions are acknowledged, dropped or retained
	retained []uint64        // positions before acked that the outbox may still store, ascending
	tail     uint64          // position after the newest known event
	buffered []*metapb.Event // consecutive events starting at next; the rest are only in the group's tables
	oldestMs int64           // time of the event at next in Unix milliseconds, or 0 if unknown
	dropped  uint64          // last known count of events dropped by the group

	lanes       map[string]*lane // undelivered events before next, by key
	deferred    int              // number of events in lanes
	checkedTail uint64           // end of the stored outbox when detectDroppedLaneEvents last read it

	queued     bool // in its worker's queue
	rejections int  // consecutive times that the target rejected the bucket
	backingOff bool // waiting for the backoff to end
}

// addEvent records a newly applied event. If canBuffer is set and the event is next in sequence,
// the event is also buffered. addEvent returns the change in the number of buffered events.
func (s *outboxState) addEvent(e *metapb.Event, canBuffer bool) (delta int) {
	if fsm.IsFirstEvent(e) { // the outbox was empty, so no earlier event is pending
		delta = -s.clearBuffer()
		s.next, s.acked, s.retained = e.Position, e.Position, nil
	}
	if s.next == s.tail || fsm.IsFirstEvent(e) {
		s.oldestMs = e.TimeMs
	}
	s.tail = max(s.tail, e.Position+1)
	if s.next == 0 || e.Position != s.next+uint64(len(s.buffered)) || len(s.buffered) >= maxBufferedPerOutbox || !canBuffer {
		return delta
	}
	s.buffered = append(s.buffered, e)
	return delta + 1
}

// bufferedPage returns up to one page of buffered events.
func (s *outboxState) bufferedPage() []*metapb.Event {
	return s.buffered[:min(len(s.buffered), maxEventsPerPage)]
}

// advanceTo marks all events before the given position as delivered or deferred. It returns the number of
// events released from the buffer.
func (s *outboxState) advanceTo(position uint64) (freed int) {
	s.next = max(s.next, position)
	s.tail = max(s.tail, s.next)
	for freed < len(s.buffered) && s.buffered[freed].Position < s.next {
		freed++
	}
	clear(s.buffered[:freed])
	if s.buffered = s.buffered[freed:]; len(s.buffered) == 0 {
		s.buffered = nil
	} else {
		s.oldestMs = s.buffered[0].TimeMs
	}
	return freed
}

// clearBuffer discards the buffered events, so that the next page is read from the group's tables.
// It returns the number of events discarded.
func (s *outboxState) clearBuffer() (freed int) {
	freed = len(s.buffered)
	s.buffered = nil
	return freed
}

// backlog returns the number of events that are known to be undelivered.
func (s *outboxState) backlog() uint64 {
	if s.next == 0 {
		return 0
	}
	retained := len(s.retained) - countBefore(s.retained, s.next)
	return s.tail - min(s.tail, max(s.next, s.acked)) + uint64(retained+s.deferred)
}

// oldestUndeliveredMs returns the time of the oldest undelivered event, or 0 if it is unknown.
func (s *outboxState) oldestUndeliveredMs() int64 {
	oldest := s.oldestMs
	for _, l := range s.lanes {
		if t := l.events[0].TimeMs; oldest == 0 || t < oldest {
			oldest = t
		}
	}
	return oldest
}
