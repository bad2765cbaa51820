package outbox

import (
	"holdfast/bucket/notification"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

const (
	// MaxEventsPerOutbox is the capacity of an outbox in one group. With 16 groups, a bucket can
	// queue 320,000 events per target, or about 150 MB.
	MaxEventsPerOutbox = 20_000
	// MaxEventsPerGroup is the combined capacity of a group's outboxes, about 500 MB. The capacity
	// is divided equally among the outboxes.
	MaxEventsPerGroup = 1_000_000
)

// MatchSubscribers returns the subscribers to notify when the given key changes, according to the
// bucket's notification rules. It returns nil if no rule matches. If the change creates a delete
// marker, markerEventName is used instead of eventName.
func MatchSubscribers(rules *notification.Config, key, eventName, markerEventName string) *metapb.Outgoing {
	var to []*metapb.Subscriber
	for _, r := range rules.Match(eventName, key) {
		to = append(to, &metapb.Subscriber{Target: r.Target, Rule: r.ID, Name: eventName})
	}
	for _, r := range rules.Match(markerEventName, key) {
		to = append(to, &metapb.Subscriber{Target: r.Target, Rule: r.ID, Name: markerEventName, Marker: true})
	}
	if len(to) == 0 {
		return nil
	}
	return &metapb.Outgoing{Subscribers: to, Keep: MaxEventsPerOutbox, KeepAll: MaxEventsPerGroup}
}

// Attach adds the subscribers to cmd, so that events are queued for them when cmd is applied. It
// does nothing if outgoing is nil.
func Attach(cmd *metapb.Command, outgoing *metapb.Outgoing) {
	if outgoing != nil {
		cmd.Outgoing, cmd.Needs = outgoing, max(cmd.Needs, uint32(release.Outbox))
	}
}
