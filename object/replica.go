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

// DocumentReplication is the setting of a bucket that has its replication rules.
const DocumentReplication = "replication"

// DocumentReplicaStore is the setting with the target of rules that name none, as on AWS.
const DocumentReplicaStore = "replication-target"

// DocumentReplicaBy is the setting with the unique ID of the user that set replication rules for objects under SSE-KMS.
const DocumentReplicaBy = "replication-by"

// ReplicaEvent begins the names of events that say which versions another store is to get.
const ReplicaEvent = "Replica:"

// orderOf is the order of new versions in a bucket. Another cluster has them by their times, and may get them at any later time.
func (e *Engine) orderOf(b *bucketRecord) metapb.Order {
	if b.Versioning != metapb.Versioning_ENABLED || e.level() < release.Outbox {
		return metapb.Order_COMMIT
	}
	return metapb.Order_AFTER
}

// replicationOf is the status of a new version: it is pending if another cluster is to get it.
func replicationOf(o *metapb.Outgoing) string {
	for _, s := range o.GetSubscribers() {
		if strings.HasPrefix(s.Name, ReplicaEvent) {
			return replication.Pending
		}
	}
	return ""
}

func (a *Adoption) status() string {
	if a.replica {
		return replication.Replica
	}
	return ""
}

// Subscribe adds a receiver to the events of a command, which may have none yet.
func Subscribe(o *metapb.Outgoing, s *metapb.Subscriber) *metapb.Outgoing {
	if o == nil {
		o = &metapb.Outgoing{Keep: outbox.Keep, KeepAll: outbox.KeepAll}
	}
	o.Subscribers = append(o.Subscribers, s)
	return o
}

// ReplicaExisting is the event of a version that is replicated because its bucket is looked through.
const ReplicaExisting = ReplicaEvent + "Existing"

// PostReplicas announces versions of a bucket to a store.
func (e *Engine) PostReplicas(ctx context.Context, bucket, store string, versions []VersionEntry) error {
	if e.level() < release.Outbox {
		return errOlderNodes()
	}
	b, err := e.lookup(ctx, bucket)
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
		group := meta.GroupOf(e.cfg.Metadata.Groups(), b.id, v.Key)
		byGroup[group] = append(byGroup[group], event)
	}
	for group, events := range byGroup {
		for page := range slices.Chunk(events, accessedPage) {
			cmd := &metapb.Command{NowMs: now, Bucket: b.id[:], Needs: uint32(release.Outbox), Op: &metapb.Command_PostEvents{
				PostEvents: &metapb.PostEvents{Target: store, Events: page, Keep: outbox.Keep, KeepAll: outbox.KeepAll}}}
			if _, err := e.cfg.Metadata.Apply(ctx, group, cmd); err != nil {
				return err
			}
		}
	}
	return nil
}

func errOlderNodes() error {
	return kind.New(kind.Unavailable, "object: nothing is replicated before the upgrade of the cluster is finished")
}

// Replica is a version of another cluster, as it is there now.
type Replica struct {
	Adoption
	// First is the number of the first part in Parts, and Count how many parts the object has. 0: it was put at once.
	First, Count int
	Changed      time.Time // last change of tags or locks; zero: none
	// Least is how a new version is protected at least, whatever it is in the other cluster; nil: not at all.
	Least *Retention
	// LiftLocks: the other cluster may also end legal holds and governance retention. Otherwise it can only add protection.
	LiftLocks bool
}

// locks is what the replica may do to those of the version that is here.
func (r *Replica) locks() metapb.Locks {
	if r.LiftLocks {
		return metapb.Locks_LIFT
	}
	return metapb.Locks_KEEP
}

// stricter is a retention that protects as both do: the stricter mode until the later date. nil is none.
func stricter(a, b *Retention) *Retention {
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

// Accept makes a version here what it is in another cluster. If r lacks data that is needed for that, missing is the number of the first
// part which is not here. 0 means that the version is here.
//
// Versions take their place by their times, and of the changes to one version the last one counts. So clusters that replicate to each
// other end up with the same.
func (e *Engine) Accept(ctx context.Context, r *Replica) (missing int, err error) {
	t, err := e.target(ctx, r.Bucket, r.Key)
	if err != nil {
		return 0, err
	}
	switch {
	case e.level() < release.Replication:
		return 0, kind.New(kind.InvalidBucketState, "The receiving cluster takes replicas when its upgrade is finished. Run there: holdfast admin upgrade finish")
	case t.versioning != metapb.Versioning_ENABLED:
		return 0, kind.New(kind.InvalidBucketState, "Versioning must be 'Enabled' on the destination bucket to replicate to it")
	case !t.lockable && (r.Retention != nil || r.LegalHold):
		return 0, kind.New(kind.InvalidBucketState, "The version is locked, and the destination bucket has no Object Lock. Enable it to replicate such versions to it")
	}
	there, err := e.version(ctx, t, r.ID.String(), &metapb.GetVersion{WithoutParts: true})
	if r.Changed.UnixMilli() > there.GetChangedMs() {
		if err := e.checkNotFuture("change of tags or locks", r.Changed); err != nil {
			return 0, err
		}
	}
	switch {
	case there != nil && there.DeleteMarker:
		return 0, nil
	case there != nil:
		return 0, e.acceptChange(ctx, t, r)
	case !kind.Is(err, kind.NoSuchVersion) && !kind.Is(err, kind.NoSuchKey):
		return 0, err
	}
	if err := e.checkNotFuture("version", r.Modified); err != nil {
		return 0, err
	}
	r.Null = r.Null && !r.DeleteMarker // a marker hides what is older, and replaces nothing
	if r.Null {
		switch own, err := e.version(ctx, t, nullVersion, &metapb.GetVersion{WithoutParts: true}); {
		case own != nil:
			return 0, r.keptOut()
		case !kind.Is(err, kind.NoSuchVersion):
			return 0, err
		}
	}
	r.replica = true
	if t.lockable {
		r.Retention = stricter(r.Retention, r.Least)
	}
	switch {
	case r.Multipart:
		missing, err = e.acceptParts(ctx, t, r)
	case !r.DeleteMarker && len(r.Parts) == 0:
		return 1, nil
	default:
		err = e.adopt(ctx, t, &r.Adoption)
	}
	switch {
	case r.Null && kind.Is(err, kind.PreconditionFailed):
		return 0, r.keptOut()
	case missing > 0 || err != nil || r.DeleteMarker:
		return missing, err
	}
	return 0, e.acceptChange(ctx, t, r)
}

// keptOut refuses a null version, of which each cluster keeps its own.
func (r *Replica) keptOut() error {
	return kind.New(kind.InvalidRequest, "The destination bucket has versions of this key, and keeps them instead of the null version")
}

// acceptChange takes tags and locks over, if they have changed there since they changed here.
func (e *Engine) acceptChange(ctx context.Context, t target, r *Replica) error {
	if r.Changed.IsZero() {
		return nil
	}
	u := &metapb.UpdateVersion{VersionId: r.ID[:], Tags: &r.Tags, Retention: r.Retention.proto(), LegalHold: &r.LegalHold, HoldReleased: r.HoldReleased,
		ChangedMs: r.Changed.UnixMilli(), Replica: true, Locks: r.locks()}
	if u.Retention == nil {
		u.Retention = &metapb.Retention{}
	}
	cmd := e.command(t)
	cmd.Needs = max(cmd.Needs, uint32(release.Replication))
	cmd.Op = &metapb.Command_UpdateVersion{UpdateVersion: u}
	_, err := e.commit(ctx, t, cmd)
	return err
}
