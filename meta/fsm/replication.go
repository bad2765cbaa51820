package fsm

import (
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

const (
	// maxReplicationTargets is the maximum number of replication targets per version. It equals the
	// maximum number of rules per bucket.
	maxReplicationTargets = 1000
	// replicationPending is the S3 replication status of a version that is waiting to be replicated.
	replicationPending = "PENDING"
	// replicationCompleted is the S3 replication status of a version that has been replicated.
	replicationCompleted = "COMPLETED"
	// replicationReplica is the S3 replication status of a version received from another site.
	replicationReplica = "REPLICA"
	// unknownDestinations is the entry of Manifest.Deliveries that stands for the destinations of a
	// version that was replicated before release.Deliveries.
	unknownDestinations = ""
)

// maxStatusUpdates is the maximum number of versions in one NoteReplicated command.
const maxStatusUpdates = 1000

// recordReplicationStatus stores the replication status of a batch of versions. It works in batches
// because one command per version would cost more than the replication itself.
func (a *applier) recordReplicationStatus(c *metapb.NoteReplicated) (*metapb.Result, error) {
	if len(c.Noted) > maxStatusUpdates || proto.Size(c) > maxPostedBytes {
		return nil, reject(kind.InvalidArgument, "replication: more than %d versions or %d bytes in one command", maxStatusUpdates, maxPostedBytes)
	}
	for _, n := range c.Noted {
		if err := checkKey(n.GetKey()); err != nil {
			return nil, err
		}
		if n.Update == nil || !proto.Equal(n.Update, &metapb.UpdateVersion{VersionId: n.Update.VersionId, NullVersion: n.Update.NullVersion,
			Replication: n.Update.Replication, Store: n.Update.Store, Stores: n.Update.Stores, ReplicationError: n.Update.ReplicationError,
			IfRewrappedMs: n.Update.IfRewrappedMs, Deliveries: n.Update.Deliveries}) {
			return nil, reject(kind.InvalidArgument, "replication: an update may only change the replication status")
		}
		if err := checkUpdate(n.Update); err != nil {
			return nil, err
		}
	}
	for i, n := range c.Noted {
		if a.manifestBytes > maxRewriteBytes {
			return &metapb.Result{Done: uint32(i)}, nil
		}
		a.current = currentKey(a.cmd.Bucket, n.Key)
		a.object = a.current[1:]
		_, err := a.updateVersion(n.Update)
		// Ignore rejections, which occur for example if a version has been deleted.
		if refused := new(rejection); err != nil && !errors.As(err, &refused) {
			return nil, err
		}
	}
	return &metapb.Result{Done: uint32(len(c.Noted))}, nil
}

// setReplicationStatus records the outcome of a replication attempt in m. If there are several
// targets, the status is COMPLETED once all targets have the version. It is FAILED as soon as any
// target fails. An outcome that predates a key rotation is ignored, because the target still has
// the old envelope. A version never becomes COMPLETED while one of its replicas is outdated.
func setReplicationStatus(m *metapb.Manifest, c *metapb.UpdateVersion) {
	late := c.IfRewrappedMs != nil && *c.IfRewrappedMs != m.Envelope.GetRewrappedMs()
	mergeDeliveries(m, c.Deliveries, late)
	done := *c.Replication == replicationCompleted
	// A transfer that is still pending, or that adds a replica to a completed version, changes only
	// the deliveries.
	if late || len(c.Deliveries) > 0 && (*c.Replication == replicationPending || done && m.Replication == replicationCompleted) {
		return
	}
	if c.Store != "" {
		m.Stores = slices.DeleteFunc(m.Stores, func(s string) bool { return s == c.Store || !slices.Contains(c.Stores, s) })
		if done {
			m.Stores = append(m.Stores, c.Store)
		}
		if done && len(m.Stores) < len(c.Stores) {
			return
		}
	}
	m.Replication, m.ReplicationError = *c.Replication, c.ReplicationError
	if done {
		m.Stores = nil
	}
	if done || m.Replication == "" {
		clearStatusIfOutdated(m)
	}
}

// mergeDeliveries adds the results of a replication attempt to m. If late is set, the key has been
// rotated since the attempt started.
func mergeDeliveries(m *metapb.Manifest, results map[string]metapb.Delivery, late bool) {
	for _, name := range slices.Sorted(maps.Keys(results)) {
		state := results[name]
		if late {
			state = min(state, metapb.Delivery_OUTDATED)
		}
		if old, known := m.Deliveries[name]; known || len(m.Deliveries) < maxReplicationTargets {
			setDelivery(m, name, max(old, state))
		}
	}
	if m.Deliveries[unknownDestinations] == metapb.Delivery_CURRENT { // the results name them all
		delete(m.Deliveries, unknownDestinations)
	}
}

func setDelivery(m *metapb.Manifest, name string, state metapb.Delivery) {
	if m.Deliveries == nil {
		m.Deliveries = map[string]metapb.Delivery{}
	}
	m.Deliveries[name] = state
}

// markReplicasOutdated records that no destination has the new envelope of m. The status is nil if
// no rule replicates the rotation. If tracked is false, the command predates release.Deliveries.
func markReplicasOutdated(m *metapb.Manifest, status *string, tracked bool) {
	if m.Replication == replicationReplica || m.Envelope.Method != 0 {
		return
	}
	if tracked && m.Replication == replicationCompleted && len(m.Deliveries) == 0 {
		setDelivery(m, unknownDestinations, metapb.Delivery_OUTDATED)
	}
	for name, state := range m.Deliveries {
		m.Deliveries[name] = min(state, metapb.Delivery_OUTDATED)
	}
	if tracked {
		m.Stores = nil
	}
	switch {
	case status != nil && (m.Replication != "" || len(m.Deliveries) > 0):
		m.Replication, m.Stores, m.ReplicationError = *status, nil, ""
	case m.Replication == replicationCompleted || m.Replication == "":
		clearStatusIfOutdated(m)
	}
}

// clearStatusIfOutdated removes the replication status of m, and records the reason, if a replica
// may still have an envelope from before a key rotation. The caller has established that no rule
// will update that replica. The status does not become FAILED, because the destination may have
// been retired on purpose.
func clearStatusIfOutdated(m *metapb.Manifest) {
	for _, name := range slices.Sorted(maps.Keys(m.Deliveries)) {
		if m.Deliveries[name] != metapb.Delivery_CURRENT && m.Envelope.GetRewrappedMs() > 0 {
			m.Replication = ""
			m.ReplicationError = "KeyRotationNotReplicated: no rule covers the replica at " + name + ", so it may still need an earlier key"
			if name == unknownDestinations {
				m.ReplicationError = "KeyRotationNotReplicated: an earlier release did not record where it replicated the version, so a replica may still need an earlier key"
			}
			return
		}
	}
}
