package fsm

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

const (
	// maxReplicationTargets is the maximum number of replication targets per version. It equals the
	// maximum number of rules per bucket.
	maxReplicationTargets = 1000
	// replicationCompleted is the S3 replication status of a version that has been replicated.
	replicationCompleted = "COMPLETED"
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
			IfRewrappedMs: n.Update.IfRewrappedMs}) {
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
// the old envelope.
func setReplicationStatus(m *metapb.Manifest, c *metapb.UpdateVersion) {
	if c.IfRewrappedMs != nil && *c.IfRewrappedMs != m.Envelope.GetRewrappedMs() {
		return
	}
	done := *c.Replication == replicationCompleted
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
}
