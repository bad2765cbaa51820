package object

import (
	"cmp"

	"holdfast/bucket/replication"
	"holdfast/proto/metapb"
)

// ReplicaForwarded is the name of the event that passes on a key rotation from another site.
const ReplicaForwarded = ReplicaEvent + "Forwarded"

// ReplicationTarget returns the name of the target of a bucket's replication rule.
func ReplicationTarget(b *BucketInfo, r *replication.Rule) string {
	return cmp.Or(r.Destination.TargetName(), string(b.Documents[DocumentReplicaStore]))
}

// AddReplicationSubscribers adds a subscriber to events for the target of each rule in config that
// matches key. The replicator checks the rule's other conditions when it sends the version. A nil
// config has no rules.
func AddReplicationSubscribers(events *metapb.Outgoing, b *BucketInfo, config *replication.Config, key, eventName string, isDeleteMarker bool) *metapb.Outgoing {
	if config == nil {
		return events
	}
	seen := map[string]bool{}
	for i := range config.Rules {
		r := &config.Rules[i]
		if store := ReplicationTarget(b, r); r.Enabled && r.Filter.MatchesKey(key) && store != "" && !seen[store] {
			seen[store] = true
			events = AddSubscriber(events, &metapb.Subscriber{Target: store, Rule: r.ID, Name: eventName, Marker: isDeleteMarker})
		}
	}
	return events
}

// rotationSubscribers returns the replication targets that receive a key rotation from another
// site, or nil if there are none. Forwarding ends when a site already has the envelope.
func rotationSubscribers(b *BucketInfo, key string) *metapb.Outgoing {
	config, err := replication.Parse(string(b.Documents[DocumentReplication]))
	if err != nil { // the bucket has no rules
		return nil
	}
	events := AddReplicationSubscribers(nil, b, config, key, ReplicaForwarded, false)
	if events != nil {
		events.Source = &metapb.EventSource{Bucket: b.Name, BucketOwner: b.Owner, Region: b.Region}
	}
	return events
}
