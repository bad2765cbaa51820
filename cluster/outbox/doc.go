// Package outbox delivers bucket events to their targets.
//
//	event    a change to an object, written in the same transaction as the change itself
//	outbox   the queue of one bucket's events for one target, stored in a group (see meta/fsm)
//	target   a receiver defined by the operator, such as a webhook
//	worker   the goroutine that delivers one group's outboxes to one target
//	lane     the events for a key with a large object to replicate, which bypass the worker
//
// The leader of a group delivers the group's events, and acknowledges them about once a second (see
// Runner.Job). The guarantees are:
//
//  1. Every event is delivered at least once, unless its outbox overflowed or its target was
//     removed. Dropped events are counted.
//  2. Events for the same key are delivered in order. A key belongs to one group, and an event is
//     sent only after all earlier events for its key were delivered. Receivers can use an event's
//     sequencer field to detect duplicates.
//  3. An unreachable target delays only its own workers, and never blocks a write.
//  4. The replication of a large object delays only later events for its key, as long as the lanes
//     have capacity. Acknowledgments retain the events in lanes, up to fsm.MaxRetainedEvents per
//     outbox, and remove the delivered events after them. Beyond that number, and below protocol
//     level release.RetainedEvents, delivered events stay until the lanes before them have advanced.
//
// The outboxes are the only persistent state, and a new leader resumes by reading them. In normal
// operation no reads are needed, because the replica passes each applied event to
// Runner.NotifyApplied.
package outbox
