package replicator

import (
	"context"
	"errors"

	"holdfast/bucket/replication"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// isReplicaUpdate reports whether an event only updates an SSE-C version that a destination has
// received before. If the version was replicated before deliveries were tracked, any destination
// may have received it. A scan under a rule for existing objects is not an update, because it must
// also restore missing replicas.
func isReplicaUpdate(rule *replication.Rule, destination string, info *object.Info, event string) bool {
	completed := info.Replication == replication.Completed
	if !info.Sealed || event == eventExisting && (rule.ExistingObjects == replication.On || completed) {
		return false
	}
	_, unknown := info.Deliveries[""]
	return wasDelivered(info, destination) || unknown || completed && len(info.Deliveries) == 0
}

// uncoveredDestinations returns the deliveries to add to a rotated version that was replicated before
// deliveries were tracked. A rule that is disabled or does not match may have covered it back then.
func (br *bucketRules) uncoveredDestinations(info *object.Info) map[string]metapb.Delivery {
	changes := map[string]metapb.Delivery{}
	if _, unknown := info.Deliveries[""]; !unknown {
		return changes
	}
	for i := range br.config.Rules {
		name := br.destinationName(&br.config.Rules[i])
		if _, known := info.Deliveries[name]; !known {
			changes[name] = metapb.Delivery_OUTDATED
		}
	}
	for _, r := range highestPriorityRules(*br, info) {
		delete(changes, br.destinationName(r))
	}
	return changes
}

func wasDelivered(info *object.Info, destination string) bool {
	return info.Deliveries[destination] != metapb.Delivery_UNCONFIRMED
}

// updateSealed sends the envelope, tags and locks of an SSE-C version without its data, so a replica
// that was deleted at the destination stays deleted.
func (p *Peer) updateSealed(ctx context.Context, destBucket, destination string, isHoldfast bool, info *object.Info, event string) error {
	err := p.checkAcceptsSealed(isHoldfast)
	switch {
	case err == nil:
		err = p.replicateMetadata(ctx, destBucket, isHoldfast, info, event)
	case info.Deliveries[destination] == metapb.Delivery_OUTDATED:
		return &permanentError{"KeyRotationNotReplicated", err.Error()}
	}
	if errors.Is(err, errNoReplica) && wasDelivered(info, destination) {
		return nil
	}
	return err
}

// trackDelivery adds the state of an SSE-C version at a destination to changes, if an attempt that
// returned err has changed it. A transfer that failed with a transient error may still have created
// the replica.
func (p *Peer) trackDelivery(changes map[string]metapb.Delivery, destination string, info *object.Info, isHoldfast, sentData bool, err error) {
	switch state, known := info.Deliveries[destination]; {
	case !info.Sealed || info.Replication == replication.Replica || p.checkAcceptsSealed(isHoldfast) != nil || !p.engine.TracksDeliveries():
	case err == nil && state != metapb.Delivery_CURRENT:
		changes[destination] = metapb.Delivery_CURRENT
	case sentData && !known && failureCode(err) == "":
		changes[destination] = metapb.Delivery_UNCONFIRMED
	}
}

// deliveryUpdate returns an update that records changes to the deliveries of a version without
// changing its status. It returns nil if there are no changes.
func deliveryUpdate(info *object.Info, version string, changes map[string]metapb.Delivery) *object.UpdateRequest {
	if len(changes) == 0 {
		return nil
	}
	return &object.UpdateRequest{Key: info.Key, VersionID: version, Replication: replication.Pending, IfRewrappedMs: &info.RewrappedMs, Deliveries: changes}
}
