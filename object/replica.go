package object

import (
	"context"
	"slices"
	"strings"
	"time"

	"holdfast/bucket/replication"
	"holdfast/cluster/outbox"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// DocumentReplication is the name of the bucket setting that holds the replication rules.
const DocumentReplication = "replication"

// DocumentReplicaStore is the name of the bucket setting that holds the default replication target.
// It applies to AWS-style rules, which do not specify a target.
const DocumentReplicaStore = "replication-target"

// DocumentReplicaBy is the name of the bucket setting that holds the unique ID of the user who
// configured the replication of SSE-KMS objects.
const DocumentReplicaBy = "replication-by"

// ReplicaEvent is the name prefix of the events that queue a version for replication.
const ReplicaEvent = "Replica:"

// versionOrder returns the ordering rule for new versions in a bucket. In a versioned bucket, the
// timestamps of versions must follow the commit order, because the bucket may be replicated later
// and the destination sorts versions by time.
func (e *Engine) versionOrder(b *bucketRecord) metapb.Order {
	if b.Versioning != metapb.Versioning_ENABLED || e.protocolLevel() < release.Outbox {
		return metapb.Order_COMMIT
	}
	return metapb.Order_AFTER
}

// initialReplicationStatus returns replication.Pending if any subscriber in outgoing is a
// replication target, and "" otherwise.
func initialReplicationStatus(outgoing *metapb.Outgoing) string {
	for _, s := range outgoing.GetSubscribers() {
		if strings.HasPrefix(s.Name, ReplicaEvent) {
			return replication.Pending
		}
	}
	return ""
}

func (a *Adoption) replicationStatus() string {
	if a.replica {
		return replication.Replica
	}
	return ""
}

// AddSubscriber appends s to the subscribers in outgoing and returns outgoing. If outgoing is nil,
// a new value is allocated.
func AddSubscriber(outgoing *metapb.Outgoing, s *metapb.Subscriber) *metapb.Outgoing {
	if outgoing == nil {
		outgoing = &metapb.Outgoing{Keep: outbox.MaxEventsPerOutbox, KeepAll: outbox.MaxEventsPerGroup}
	}
	outgoing.Subscribers = append(outgoing.Subscribers, s)
	return outgoing
}

// ReplicaExisting is the name of the event with which a bucket scan queues an existing version for
// replication.
const ReplicaExisting = ReplicaEvent + "Existing"

// QueueForReplication adds existing versions of a bucket to the outbox of a replication target.
func (e *Engine) QueueForReplication(ctx context.Context, bucket, store string, versions []VersionEntry) error {
	if e.protocolLevel() < release.Outbox {
		return errUpgradeIncomplete()
	}
	b, err := e.lookupBucket(ctx, bucket)
	if err != nil {
		return err
	}
	source := &metapb.EventSource{Bucket: bucket, BucketOwner: b.Owner, Region: b.Region}
	now, byGroup := e.cfg.Now().UnixMilli(), map[uint32][]*metapb.Event{}
	for i := range versions {
		v := &versions[i]
		event := &metapb.Event{Name: ReplicaExisting, TimeMs: now, Key: v.Key, Size: uint64(v.Size), Etag: v.ETag, Source: source}
		if v.VersionID != nullVersion {
			event.VersionId = v.Identity[:]
		}
		group := meta.GroupForKey(e.cfg.Metadata.Groups(), b.id, v.Key)
		byGroup[group] = append(byGroup[group], event)
	}
	for group, events := range byGroup {
		for page := range slices.Chunk(events, eventBatchSize) {
			cmd := &metapb.Command{NowMs: now, Bucket: b.id[:], Needs: uint32(release.Outbox), Op: &metapb.Command_PostEvents{
				PostEvents: &metapb.PostEvents{Target: store, Events: page, Keep: outbox.MaxEventsPerOutbox, KeepAll: outbox.MaxEventsPerGroup}}}
			if _, err := e.cfg.Metadata.Apply(ctx, group, cmd); err != nil {
				return err
			}
		}
	}
	return nil
}

func errUpgradeIncomplete() error {
	return kind.New(kind.Unavailable, "object: replication is unavailable until the cluster upgrade is finished")
}

// Replica describes the current state of a version in another cluster.
type Replica struct {
	Adoption
	// First is the part number of Parts[0]. Count is the total number of parts, or 0 if the object
	// is not multipart.
	First, Count int
	Changed      time.Time // last change to tags or locks; zero if none
	// MinRetention, if not nil, is the minimum retention for a new version, regardless of its
	// retention in the source cluster.
	MinRetention *Retention
	// LiftLocks allows the source cluster to remove legal holds and governance retention. Otherwise
	// it can only add protection.
	LiftLocks bool
}

// lockPolicy returns the policy that determines whether the replica may remove the locks of the
// local version.
func (r *Replica) lockPolicy() metapb.Locks {
	if r.LiftLocks {
		return metapb.Locks_LIFT
	}
	return metapb.Locks_KEEP
}

// stricterRetention combines a and b into a retention with the stricter mode and the later date.
// Either may be nil.
func stricterRetention(a, b *Retention) *Retention {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	both := &Retention{Mode: max(a.Mode, b.Mode), Until: a.Until}
	if b.Until.After(a.Until) {
		both.Until = b.Until
	}
	return both
}

// AcceptReplica creates or updates a local version to match a version from another cluster. If more
// data is needed than r provides, it returns the number of the first missing part. It returns 0
// once the version is stored.
//
// Versions are ordered by modification time, and the latest change to a version wins, so clusters
// that replicate to each other converge.
func (e *Engine) AcceptReplica(ctx context.Context, r *Replica) (missingPart int, err error) {
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err != nil {
		return 0, err
	}
	switch {
	case e.protocolLevel() < release.Replication:
		return 0, kind.New(kind.InvalidBucketState, "The destination cluster cannot accept replicas until its upgrade is finished. On that cluster, run: holdfast admin upgrade finish")
	case t.versioning != metapb.Versioning_ENABLED:
		return 0, kind.New(kind.InvalidBucketState, "Versioning must be 'Enabled' on the destination bucket to replicate to it")
	case !t.lockable && (r.Retention != nil || r.LegalHold):
		return 0, kind.New(kind.InvalidBucketState, "The version is locked, but Object Lock is not enabled on the destination bucket. Enable it to replicate locked versions")
	}
	existing, err := e.queryVersion(ctx, t, r.ID.String(), &metapb.GetVersion{WithoutParts: true})
	if r.Changed.UnixMilli() > existing.GetChangedMs() {
		if err := e.checkNotFuture("tag or lock change", r.Changed); err != nil {
			return 0, err
		}
	}
	switch {
	case existing != nil && existing.DeleteMarker:
		return 0, nil
	case existing != nil:
		return 0, e.applyReplicaTagsAndLocks(ctx, t, r)
	case !kind.Is(err, kind.NoSuchVersion) && !kind.Is(err, kind.NoSuchKey):
		return 0, err
	}
	if err := e.checkNotFuture("version", r.Modified); err != nil {
		return 0, err
	}
	r.Null = r.Null && !r.DeleteMarker // a delete marker hides older versions but never replaces the null version
	if r.Null {
		switch local, err := e.queryVersion(ctx, t, nullVersion, &metapb.GetVersion{WithoutParts: true}); {
		case local != nil:
			return 0, r.errNullVersionConflict()
		case !kind.Is(err, kind.NoSuchVersion):
			return 0, err
		}
	}
	r.replica = true
	if t.lockable {
		r.Retention = stricterRetention(r.Retention, r.MinRetention)
	}
	switch {
	case r.Multipart:
		missingPart, err = e.acceptReplicaParts(ctx, t, r)
	case !r.DeleteMarker && len(r.Parts) == 0:
		return 1, nil
	default:
		err = e.adopt(ctx, t, &r.Adoption)
	}
	switch {
	case r.Null && kind.Is(err, kind.PreconditionFailed):
		return 0, r.errNullVersionConflict()
	case missingPart > 0 || err != nil || r.DeleteMarker:
		return missingPart, err
	}
	return 0, e.applyReplicaTagsAndLocks(ctx, t, r)
}

// errNullVersionConflict returns the error for a null version whose key already exists in this
// cluster. Each cluster keeps its own null version.
func (r *Replica) errNullVersionConflict() error {
	return kind.New(kind.InvalidRequest, "The null version was not replicated because the destination bucket already has versions of this key")
}

// applyReplicaTagsAndLocks applies the tags and locks of r if they changed more recently than the
// local ones.
func (e *Engine) applyReplicaTagsAndLocks(ctx context.Context, t target, r *Replica) error {
	if r.Changed.IsZero() {
		return nil
	}
	u := &metapb.UpdateVersion{VersionId: r.ID[:], Tags: &r.Tags, Retention: r.Retention.toProto(), LegalHold: &r.LegalHold, HoldReleased: r.HoldReleased,
		ChangedMs: r.Changed.UnixMilli(), Replica: true, Locks: r.lockPolicy()}
	if u.Retention == nil {
		u.Retention = &metapb.Retention{}
	}
	cmd := e.newCommand(t)
	cmd.Needs = max(cmd.Needs, uint32(release.Replication))
	cmd.Op = &metapb.Command_UpdateVersion{UpdateVersion: u}
	_, err := e.commit(ctx, t, cmd)
	return err
}
