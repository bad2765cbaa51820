package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// An outbox is the queue of events from one bucket to one target. The command that changes an
// object also writes the event, so both are committed atomically. The group's leader delivers the
// events and acknowledges them.

// MaxRetainedEvents is the maximum number of events that an acknowledgment can retain in one outbox.
// Their positions are part of the outbox record, which every new event rewrites.
const MaxRetainedEvents = 256

const (
	maxSubscribers  = 8         // targets per command
	maxEventSource  = 2 << 10   // bytes in an EventSource
	maxRuleLen      = 1 << 10   // bytes in a rule ID of 255 characters
	maxPostedEvents = 1000      // events per PostEvents
	maxPostedBytes  = 1 << 20   // bytes per PostEvents
	maxAckedEvents  = 4000      // events removed or retained per AckEvents
	maxAckedBoxes   = 1000      // outboxes per AckEvents
	maxStates       = 100       // targets per AckEvents
	maxTargetError  = 1 << 10   // bytes in a target's error message
	maxOutboxEvents = 1_000_000 // events per outbox, even if the command allows more
	maxEventPage    = 1 << 20   // bytes of events per response
	// minShareDivisor sets the minimum capacity of an outbox. Each outbox can hold at least
	// 1/minShareDivisor of its configured limit, regardless of how many outboxes share the group's
	// capacity.
	minShareDivisor = 256
	// The first event in an empty outbox gets the position (log index << positionShift). No command
	// posts more than 1<<positionShift events, so positions always increase. A late AckEvents
	// therefore never removes newer events.
	positionShift = 12
)

func outboxKey(bucket []byte, target string) []byte {
	return tableKey(tableOutbox, bucket, []byte(target))
}

func eventKey(bucket []byte, target string, position uint64) []byte {
	b := make([]byte, 0, bucketTableLen+len(target)+1+sequenceLen)
	b = append(append(append(b, tableEvent), bucket...), target...)
	return binary.BigEndian.AppendUint64(append(b, 0), position)
}

func checkTarget(target string) error {
	if target == "" || len(target) > maxNameLen || strings.IndexByte(target, 0) >= 0 {
		return reject(kind.InvalidArgument, "events: target name must be 1 to %d bytes and contain no zero byte", maxNameLen)
	}
	return nil
}

// checkOutgoing validates a command's event subscribers. It must run before the command writes
// anything, because a command cannot be rejected after its first write.
func checkOutgoing(o *metapb.Outgoing) error {
	if o == nil {
		return nil
	}
	if len(o.Subscribers) > maxSubscribers {
		return reject(kind.InvalidArgument, "The bucket's replication and notification rules select %d targets for this change, "+
			"but at most %d are supported. Remove rules, or give them prefixes that do not overlap.", len(o.Subscribers), maxSubscribers)
	}
	if size := proto.Size(o.Source); size > maxEventSource {
		return reject(kind.InvalidArgument, "events: event source must be at most %d bytes, got %d", maxEventSource, size)
	}
	for i, s := range o.Subscribers {
		if err := checkTarget(s.GetTarget()); err != nil {
			return err
		}
		if len(s.Rule) > maxRuleLen || len(s.Name) > maxNameLen {
			return reject(kind.InvalidArgument, "events: event name or rule ID is too long")
		}
		if slices.ContainsFunc(o.Subscribers[:i], func(other *metapb.Subscriber) bool { return other.Target == s.Target && other.Marker == s.Marker }) {
			return reject(kind.InvalidArgument, "events: duplicate subscriber for target %q", s.Target)
		}
	}
	return nil
}

// emitEvents writes the events for a command that has stored, updated or deleted version m.
func (a *applier) emitEvents(m *metapb.Manifest, markerCreated bool) error {
	o := a.cmd.Outgoing
	for _, s := range o.GetSubscribers() {
		if s.Marker != markerCreated {
			continue
		}
		e := &metapb.Event{Name: s.Name, Rule: s.Rule, TimeMs: a.cmd.NowMs, Key: a.cmd.Key, Size: m.Size, Etag: m.Etag, ContentType: m.Headers["Content-Type"], Source: o.Source}
		if !m.NullVersion {
			e.VersionId = m.VersionId
		}
		if err := a.appendEvents(s.Target, o.Keep, o.KeepAll, e); err != nil {
			return err
		}
	}
	return nil
}

// postEvents adds events that are not caused by an object change.
func (a *applier) postEvents(c *metapb.PostEvents) (*metapb.Result, error) {
	if err := checkTarget(c.Target); err != nil {
		return nil, err
	}
	if len(c.Events) > maxPostedEvents {
		return nil, reject(kind.InvalidArgument, "events: more than %d in one command", maxPostedEvents)
	}
	if proto.Size(c) > maxPostedBytes {
		return nil, reject(kind.InvalidArgument, "events: more than %d bytes in one command", maxPostedBytes)
	}
	events := make([]*metapb.Event, len(c.Events))
	for i, e := range c.Events {
		events[i] = proto.CloneOf(e)
	}
	return &metapb.Result{}, a.appendEvents(c.Target, c.Keep, c.KeepAll, events...)
}

// appendEvents appends events to an outbox. If the outbox is full, its oldest events are dropped
// and counted.
func (a *applier) appendEvents(target string, outboxLimit, groupLimit uint32, events ...*metapb.Event) error {
	if len(events) == 0 {
		return nil
	}
	box, err := loadOutbox(a.s, a.cmd.Bucket, target)
	if err != nil {
		return err
	}
	used, err := countOutboxes(a.s)
	if err != nil {
		return err
	}
	if box.Len() == 0 {
		box.First = a.index << positionShift
		box.Next = box.First
		used++
		if err := a.setOutboxCount(used); err != nil {
			return err
		}
	}
	box.BucketName = events[0].GetSource().GetBucket()
	for _, e := range events {
		e.Position, e.Sequence = box.Next, a.index
		if err := saveRecord(a.s, eventKey(a.cmd.Bucket, target, e.Position), e); err != nil {
			return err
		}
		box.Next++
	}
	limit := uint64(min(max(outboxLimit, 1), maxOutboxEvents))
	capacity := min(limit, max(uint64(groupLimit)/max(used, 1), limit/minShareDivisor, 1))
	// If the limit was lowered, shrink the outbox gradually to limit the writes per command.
	for n := 0; n <= len(events) && box.Len() > capacity; n++ {
		if err := a.s.Delete(eventKey(a.cmd.Bucket, target, box.Oldest())); err != nil {
			return err
		}
		if len(box.Retained) > 0 {
			box.Retained = box.Retained[1:]
		} else {
			box.First++
		}
		box.Dropped++
		box.DroppedMs = a.cmd.NowMs
	}
	return a.saveOutbox(a.cmd.Bucket, target, box)
}

// ackEvents removes acknowledged events from their outboxes.
func (a *applier) ackEvents(c *metapb.AckEvents) (*metapb.Result, error) {
	if len(c.Acked) > maxAckedBoxes || len(c.States) > maxStates {
		return nil, reject(kind.InvalidArgument, "events: more than %d outboxes or %d targets in one command", maxAckedBoxes, maxStates)
	}
	for _, s := range c.States {
		if err := checkTarget(s.GetTarget()); err != nil {
			return nil, err
		}
		if len(s.Error) > maxTargetError {
			return nil, reject(kind.InvalidArgument, "events: target error message is too long")
		}
	}
	for _, d := range c.Acked {
		if err := checkTarget(d.GetTarget()); err != nil {
			return nil, err
		}
		if len(d.Bucket) != id.Size {
			return nil, reject(kind.InvalidArgument, "bucket ID must be 16 bytes")
		}
		if len(d.Retain) > MaxRetainedEvents || !slices.IsSorted(d.Retain) {
			return nil, reject(kind.InvalidArgument, "events: retained positions must be sorted and at most %d, got %d", MaxRetainedEvents, len(d.Retain))
		}
	}
	used, err := countOutboxes(a.s)
	if err != nil {
		return nil, err
	}
	before, left := used, maxAckedEvents
	for _, d := range c.Acked {
		box, err := loadOutbox(a.s, d.Bucket, d.Target)
		if err != nil {
			return nil, err
		}
		if box.Next == 0 || len(box.Retained) > left {
			continue
		}
		visited, err := a.removeAcked(box, d, left)
		if err != nil {
			return nil, err
		}
		if left -= visited; visited > 0 && box.Len() == 0 && used > 0 {
			used--
		}
		if d.Forget && box.Len() == 0 {
			box.Dropped, box.DroppedMs = 0, 0
		}
		if err := a.saveOutbox(d.Bucket, d.Target, box); err != nil {
			return nil, err
		}
	}
	if used != before {
		if err := a.setOutboxCount(used); err != nil {
			return nil, err
		}
	}
	return &metapb.Result{}, a.saveTargetStates(c.States)
}

// removeAcked deletes the events of box that d acknowledges, and returns the number of events that it
// visited. It visits all retained events, and further events up to a total of limit.
func (a *applier) removeAcked(box *metapb.Outbox, d *metapb.Acked, limit int) (visited int, err error) {
	positions := box.Retained
	for ; box.First < min(d.Next, box.Next) && len(positions) < limit; box.First++ {
		positions = append(positions, box.First)
	}
	box.Retained = nil
	for _, position := range positions {
		if _, listed := slices.BinarySearch(d.Retain, position); listed || position >= d.Next {
			box.Retained = append(box.Retained, position)
			continue
		}
		if err := a.s.Delete(eventKey(d.Bucket, d.Target, position)); err != nil {
			return 0, err
		}
		if d.Dropped {
			box.Dropped, box.DroppedMs = box.Dropped+1, a.cmd.NowMs
		}
	}
	return len(positions), nil
}

// saveTargetStates records the latest delivery success and failure of each target.
func (a *applier) saveTargetStates(states []*metapb.TargetState) error {
	for _, s := range states {
		key := tableKey(tableTarget, []byte(s.Target))
		if s.Forget {
			if err := a.s.Delete(key); err != nil {
				return err
			}
			continue
		}
		state := &metapb.TargetState{}
		if _, err := loadRecord(a.s, key, "target", state); err != nil {
			return err
		}
		state.Target, state.SuccessMs = s.Target, max(state.SuccessMs, s.SuccessMs)
		if s.ErrorMs > 0 {
			state.ErrorMs, state.Error = s.ErrorMs, s.Error
		}
		if err := saveRecord(a.s, key, state); err != nil {
			return err
		}
	}
	return nil
}

func loadOutbox(r Reader, bucket []byte, target string) (*metapb.Outbox, error) {
	box := &metapb.Outbox{}
	if _, err := loadRecord(r, outboxKey(bucket, target), "outbox", box); err != nil {
		return nil, err
	}
	if box.First > box.Next {
		return nil, corruptionError("outbox", nil)
	}
	return box, nil
}

// saveOutbox writes an outbox record. It deletes the record instead if the outbox is empty and its
// count of dropped events is zero.
func (a *applier) saveOutbox(bucket []byte, target string, box *metapb.Outbox) error {
	if box.Len() == 0 && box.Dropped == 0 {
		return a.s.Delete(outboxKey(bucket, target))
	}
	return saveRecord(a.s, outboxKey(bucket, target), box)
}

// countOutboxes returns the number of nonempty outboxes, which share the group's event capacity.
func countOutboxes(r Reader) (uint64, error) {
	b, err := r.Get([]byte{tableEventCount})
	switch {
	case err != nil:
		return 0, fmt.Errorf("fsm: read outbox count: %w", err)
	case b == nil:
		return 0, nil
	case len(b) != sequenceLen:
		return 0, corruptionError("invalid outbox count", nil)
	}
	return binary.BigEndian.Uint64(b), nil
}

func (a *applier) setOutboxCount(n uint64) error {
	if n == 0 {
		return a.s.Delete([]byte{tableEventCount})
	}
	return a.s.Set([]byte{tableEventCount}, encodeSequence(n))
}
