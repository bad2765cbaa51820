package replicator

import (
	"context"
	"errors"
	"maps"

	"holdfast/bucket/replication"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// unknownDestinations is the entry of object.Info.Deliveries that stands for the destinations of a
// version that was replicated before deliveries were tracked. It is OUTDATED if the version had
// reached all of them, and UNCONFIRMED otherwise. Setting it to CURRENT removes it.
const unknownDestinations = ""

// isUntracked reports whether an SSE-C version has replicas, but no record of their destinations.
func isUntracked(info *object.Info) bool {
	return info.Sealed && info.Replication == replication.Completed && len(info.Deliveries) == 0
}

// isReplicaUpdate reports whether an event only updates an SSE-C version that a destination has
// received before. If the version was replicated before deliveries were tracked, any destination
// may have received it. A scan under a rule for existing objects is not an update, because it must
// also restore missing replicas.
func isReplicaUpdate(rule *replication.Rule, destination string, info *object.Info, event string) bool {
	completed := info.Replication == replication.Completed
	if !info.Sealed || event == eventExisting && (rule.ExistingObjects == replication.On || completed) {
		return false
	}
	return wasDelivered(info, destination) || info.Deliveries[unknownDestinations] == metapb.Delivery_OUTDATED || isUntracked(info)
}

// resolveUnknownDestinations returns the deliveries to add to a version that was replicated before
// deliveries were tracked. If the rule history does not reach back to the version, its destinations
// stay unknown, and no rotation of it becomes COMPLETED.
func (br *bucketRules) resolveUnknownDestinations(info *object.Info) map[string]metapb.Delivery {
	unknown := info.Deliveries[unknownDestinations] == metapb.Delivery_OUTDATED
	if !unknown && !isUntracked(info) {
		return nil
	}
	names := br.possibleDestinations(info)
	switch {
	case names == nil && unknown:
		return nil
	case names == nil:
		return map[string]metapb.Delivery{unknownDestinations: metapb.Delivery_OUTDATED}
	}
	changes := map[string]metapb.Delivery{unknownDestinations: metapb.Delivery_CURRENT}
	for _, name := range names {
		changes[name] = max(info.Deliveries[name], metapb.Delivery_OUTDATED)
	}
	return changes
}

// addDelivery adds the state of a destination to changes. If this is the first record of a version
// that predates such records, it also adds every other destination that may have the version.
func (br *bucketRules) addDelivery(changes map[string]metapb.Delivery, info *object.Info, destination string, state metapb.Delivery) {
	if len(info.Deliveries)+len(changes) == 0 && br.predatesTracking(info) {
		names := br.possibleDestinations(info)
		if names == nil {
			names = []string{unknownDestinations}
		}
		for _, name := range names {
			changes[name] = metapb.Delivery_UNCONFIRMED
		}
	}
	changes[destination] = state
}

// recordDeliveries stores changes to the deliveries of a version, and adds them to info.
func (p *Peer) recordDeliveries(ctx context.Context, info *object.Info, version string, changes map[string]metapb.Delivery) error {
	if len(changes) == 0 || !p.engine.TracksDeliveries() {
		return nil
	}
	update := deliveryUpdate(info, version, changes)
	merged := map[string]metapb.Delivery{}
	maps.Copy(merged, info.Deliveries)
	maps.Copy(merged, changes)
	info.Deliveries = merged
	return p.engine.RecordReplicationStatus(ctx, info.Bucket, []object.UpdateRequest{*update})
}

// tracksDelivery reports whether the version's state at this peer's destinations is recorded.
func (p *Peer) tracksDelivery(info *object.Info, isHoldfast bool) bool {
	return info.Sealed && info.Replication != replication.Replica && p.checkAcceptsSealed(isHoldfast) == nil && p.engine.TracksDeliveries()
}

// announceTransfer records that a destination may have the version from now on. A transfer can create
// the replica even if it fails, or if this node crashes.
func (p *Peer) announceTransfer(ctx context.Context, rules *bucketRules, destination string, isHoldfast bool, info *object.Info, version string) error {
	if _, known := info.Deliveries[destination]; known || !p.tracksDelivery(info, isHoldfast) {
		return nil
	}
	changes := map[string]metapb.Delivery{}
	rules.addDelivery(changes, info, destination, metapb.Delivery_UNCONFIRMED)
	return p.recordDeliveries(ctx, info, version, changes)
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

// deliveryUpdate returns an update that records changes to the deliveries of a version without
// changing its status. It returns nil if there are no changes.
func deliveryUpdate(info *object.Info, version string, changes map[string]metapb.Delivery) *object.UpdateRequest {
	if len(changes) == 0 {
		return nil
	}
	return &object.UpdateRequest{Key: info.Key, VersionID: version, Replication: replication.Pending, IfRewrappedMs: &info.RewrappedMs, Deliveries: changes}
}
