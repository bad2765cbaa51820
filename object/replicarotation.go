package object

import (
	"bytes"
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	"holdfast/bucket/customerkey"
	"holdfast/bucket/replication"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// isNewerEnvelope reports whether env is the result of a later key rotation than old. Ties are
// broken by content, so that two clusters converge.
func isNewerEnvelope(env, old *metapb.Envelope) bool {
	return env.RewrappedMs > 0 && cmp.Or(cmp.Compare(env.RewrappedMs, old.GetRewrappedMs()), bytes.Compare(env.Salt, old.GetSalt())) > 0
}

// TracksDeliveries reports whether all nodes can record the destinations of an SSE-C version, and
// change a key name without replacing the envelope.
func (e *Engine) TracksDeliveries() bool { return e.catalog.protocolLevel() >= release.Deliveries }

// withKeyName returns a copy of env with another key name.
func withKeyName(env *metapb.Envelope, name string, claimed bool) *metapb.Envelope {
	env = proto.CloneOf(env)
	env.KeyName, env.KeyNameClaimed = name, claimed
	return env
}

// updateReplica applies the key rotation, tags and locks of r to the existing local version.
//
// A key rotation and a lock change can arrive together. The rotation must be applied before a lock
// is added, but after a lock is removed, so it is tried both before and after the lock update.
func (e *Engine) updateReplica(ctx context.Context, t target, r *Replica) error {
	err := e.followRotation(ctx, t, &r.Adoption, r.LiftLocks)
	if err != nil && !kind.Is(err, kind.InvalidRequest) {
		return err // the sender retries, and a new lock would then prevent the rotation
	}
	if lockErr := e.applyReplicaTagsAndLocks(ctx, t, r); lockErr != nil || err == nil {
		return lockErr
	}
	return e.followRotation(ctx, t, &r.Adoption, r.LiftLocks)
}

// FollowRotation replaces the envelope of an imported version if a.Sealed has a newer one. It
// returns kind.InvalidRequest if the version is locked.
func (e *Engine) FollowRotation(ctx context.Context, a *Adoption) error {
	t, err := e.resolveTarget(ctx, a.Bucket, a.Key)
	if err != nil {
		return err
	}
	return e.followRotation(ctx, t, a, true)
}

// followRotation replaces the envelope of the local version if a.Sealed has a newer one, and queues
// the rotation for this cluster's own destinations. It returns kind.InvalidRequest if the
// replacement is not allowed, or if the local replica has since been rotated to another key.
//
// This cluster cannot verify the new envelope, and an invalid envelope would make the version
// permanently unreadable. The envelope of a locked version is therefore never replaced. If the
// version is not a replica, its envelope is replaced only if changeOriginals is set.
func (e *Engine) followRotation(ctx context.Context, t target, a *Adoption, changeOriginals bool) error {
	d := a.Sealed
	if d == nil || d.RewrappedMs == 0 && d.KeyName == "" {
		return nil
	}
	m, err := e.queryVersion(ctx, t, a.ID.String(), &metapb.GetVersion{PlaceTo: 1})
	switch {
	case kind.Is(err, kind.NoSuchVersion):
		return nil
	case err != nil:
		return err
	case bytes.Equal(d.Envelope.Salt, m.Envelope.GetSalt()):
		return e.followKeyName(ctx, t, m, d.KeyName)
	case !isNewerEnvelope(&metapb.Envelope{RewrappedMs: d.RewrappedMs, Salt: d.Envelope.Salt}, m.Envelope):
		return checkSameKey(a, m)
	case !d.matchesManifest(m):
		return errCiphertextMismatch()
	case d.RotationDenied != nil:
		return errVersionRejected(d.RotationDenied)
	case m.Replication != replication.Replica && !changeOriginals:
		return kind.New(kind.InvalidRequest, "The key rotation cannot be applied because the destination version is not a replica, so the old key remains valid. Add the replication source with --lift-locks on the destination cluster")
	}
	env, err := e.admitEnvelope(ctx, t, a)
	if err == nil {
		t, err = e.refreshEvents(ctx, t, func(b *BucketInfo) *metapb.Outgoing { return rotationSubscribers(b, t.key) })
	}
	if err != nil {
		return err
	}
	t.admission = a.keyAdmission(nil)
	switch _, err = e.commitEnvelope(ctx, t, m, env, false); kind.Of(err) {
	case kind.AccessDenied:
		return kind.New(kind.InvalidRequest, "The key rotation cannot be applied because the destination version is under retention or a legal hold. The old key remains valid")
	case kind.Conflict:
		return kind.Wrap(kind.Unavailable, err, "the key was rotated concurrently; retry the request")
	}
	return err
}

// checkSameKey returns kind.InvalidRequest if a replicates a key rotation that a later rotation of
// the replica m has superseded, because the sender would otherwise report that its key opens the
// replica. Keys can be compared only by their registered names.
func checkSameKey(a *Adoption, m *metapb.Manifest) error {
	local, remote := m.Envelope.GetKeyName(), a.Sealed.KeyName
	if a.replica && m.Replication == replication.Replica && a.Sealed.RewrappedMs > 0 && local != "" && remote != "" && local != remote {
		return kind.New(kind.InvalidRequest, "The key rotation cannot be applied because the destination has since rotated this version to the key %q", local)
	}
	return nil
}

// followKeyName records the key name that another site reports for the envelope of m, unless m
// already has a name. The name is informational, so a bucket that does not accept it ignores it.
func (e *Engine) followKeyName(ctx context.Context, t target, m *metapb.Manifest, name string) error {
	if m.Envelope.KeyName != "" || customerkey.CheckName(name) != nil || !e.TracksDeliveries() {
		return nil
	}
	_, err := e.commitEnvelope(ctx, t, m, withKeyName(m.Envelope, name, true), false)
	if kind.Is(err, kind.AccessDenied) || kind.Is(err, kind.Conflict) {
		return nil
	}
	return err
}
