package object

import (
	"context"

	"holdfast/bucket/replication"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// RewrapRequest holds the parameters of Rewrap. Set either OldKey and NewKey, or SSE.
type RewrapRequest struct {
	Bucket, Key, VersionID string
	OldKey, NewKey         *seal.CustomerKey
	SSE                    seal.SSE // new SSE-KMS settings; the encryption context is preserved
	// Authorize is called with the resolved version to check that the caller may change it.
	Authorize func(*Info) error
	Events    EventsFunc // used only for SSE-C, because other replicas have their own master keys
}

// Rewrap wraps the object key of a version under a different key, in place. The version's ID, ETag,
// timestamps and data do not change. It returns kind.AccessDenied if the version is locked.
//
// Rewrap is idempotent: if the version is already wrapped under NewKey instead of OldKey, it
// succeeds without making a change. If OldKey equals NewKey, it only records the key's registered
// name, which a lock does not prevent.
func (e *Engine) Rewrap(ctx context.Context, r RewrapRequest) (Info, error) {
	if err := e.catalog.requireLevelForKeys(ctx, release.KeyRotation); err != nil {
		return Info{}, err
	}
	return retryConflicts(func() (Info, error) { return e.tryRewrap(ctx, &r) })
}

func (e *Engine) tryRewrap(ctx context.Context, r *RewrapRequest) (Info, error) {
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err != nil {
		return Info{}, err
	}
	m, err := e.queryVersion(ctx, t, r.VersionID, &metapb.GetVersion{WithoutParts: true})
	if m == nil {
		return Info{}, err
	}
	info := infoFromManifest(t, m)
	if err == nil {
		err = e.ResolveEncryption(ctx, &info)
	}
	if err == nil {
		err = r.Authorize(&info)
	}
	if err == nil && m.Origin != nil {
		if err = checkCustomerKeyUse(m.Origin, r.OldKey); err == nil {
			m, err = e.convertOnDemand(ctx, t, m, r.OldKey, &metapb.GetVersion{WithoutParts: true})
		}
		if kind.Is(err, kind.Full) { // clients would retry, and receive only a generic message
			err = kind.New(kind.InvalidRequest, "The version must be converted from MinIO's format first, and there is not enough free space. See: holdfast admin import status")
		}
	}
	if err == nil {
		err = r.checkApplicable(m)
	}
	if err != nil {
		return info, err
	}
	env, err := e.rewrapEnvelope(ctx, t, m, r)
	if kind.Is(err, kind.SSECWrongKey) {
		if done, _ := e.opensEnvelope(ctx, t, m.Envelope, m.VersionId, r.NewKey); done {
			return info, nil
		}
	}
	// A new key name alone must not start the replication of a version that predates the rules.
	if err == nil && isSSEC(env) && (m.Replication != "" || env.RewrappedMs > m.Envelope.RewrappedMs) {
		t, err = e.refreshEvents(ctx, t, r.Events)
	}
	if err != nil {
		return Info{}, err
	}
	t.admission.key = r.NewKey
	switch m, err = e.commitEnvelope(ctx, t, m, env, r.VersionID == ""); {
	case kind.Is(err, kind.NoSuchVersion): // r may now refer to the version that replaced m
		return Info{}, kind.New(kind.Conflict, "the version was replaced during the key rotation; retry the request")
	case err != nil:
		return Info{}, err
	}
	return infoFromManifest(t, m), nil
}

// checkApplicable returns an error if r cannot be applied to the version m.
func (r *RewrapRequest) checkApplicable(m *metapb.Manifest) error {
	switch {
	case m.Origin != nil:
		return kind.New(kind.InvalidRequest, "The encryption of this version cannot be updated until its data has been imported. Read the version once to import it.")
	case m.Envelope == nil:
		return kind.New(kind.InvalidRequest, "The UpdateObjectEncryption operation doesn't support unencrypted source objects. To encrypt the object, copy it.")
	case isSSEC(m.Envelope) && r.NewKey == nil:
		return kind.New(kind.InvalidRequest, "The encryption type of an SSE-C object cannot be changed in place. To change its key, send both keys in the SSE-C copy headers.")
	// If the replication rule excludes SSE-KMS objects, the version would silently be skipped.
	case m.Replication == replication.Pending && sseFromEnvelope(m.Envelope).Method == seal.SSES3 && r.SSE.Method == seal.SSEKMS:
		return kind.New(kind.InvalidRequest, "A version cannot change from SSE-S3 to SSE-KMS while its replication status is PENDING. Retry after it has been replicated.")
	}
	return nil
}

// rewrapEnvelope returns a new envelope for m, with the object key wrapped as specified by r.
func (e *Engine) rewrapEnvelope(ctx context.Context, t target, m *metapb.Manifest, r *RewrapRequest) (*metapb.Envelope, error) {
	key, err := e.unwrapObjectKey(ctx, m.Envelope, r.OldKey, t, m.VersionId)
	if err != nil {
		return nil, err
	}
	defer key.Zero()
	spec := encryptionSpec{r.NewKey, r.SSE}
	if !isSSEC(m.Envelope) {
		if spec.sse.Context, err = seal.DecodeContext(m.Envelope.KmsContext); err != nil {
			return nil, err
		}
	}
	env, err := e.wrapObjectKey(ctx, key, spec, t, id.Version(m.VersionId)) // unwrapObjectKey checked the length
	if err != nil {
		return nil, err
	}
	env.RewrappedMs = m.Envelope.RewrappedMs + 1
	// If the key is unchanged, keep the envelope, so that locked replicas stay up to date. During an
	// upgrade, advance the timestamp by only 1 ms instead, so that a real rotation that has not yet
	// arrived from another site takes precedence.
	if !r.OldKey.Equal(r.NewKey) {
		env.RewrappedMs = max(env.RewrappedMs, e.cfg.Now().UnixMilli())
	} else if isSSEC(env) && e.TracksDeliveries() {
		env = withKeyName(m.Envelope, env.KeyName, false)
	}
	return env, nil
}

// opensEnvelope reports whether key decrypts env, the envelope of the given version of t. It
// returns false if key is nil. An error means that the envelope cannot be read with any key.
func (e *Engine) opensEnvelope(ctx context.Context, t target, env *metapb.Envelope, version []byte, key *seal.CustomerKey) (bool, error) {
	if key == nil {
		return false, nil
	}
	// Verify the binding first, because unwrapping would misreport a bad binding as a wrong key.
	if v, err := id.FromBytes[id.Version](version); err == nil && e.cfg.BindingKey.Verify(ciphertext.Envelope(env), t.kmsLocation(v).Binding) != nil {
		return false, kind.New(kind.Corrupt, "the encryption envelope does not match this object version")
	}
	objectKey, err := e.unwrapObjectKey(ctx, env, key, t, version)
	objectKey.Zero()
	if kind.Is(err, kind.SSECWrongKey) {
		return false, nil
	}
	return err == nil, err
}

// commitEnvelope replaces the envelope of old with env, and returns the new manifest without its
// parts. It returns kind.Conflict if the envelope has changed since old was read, or if ifCurrent is
// set and old is no longer the current version.
func (e *Engine) commitEnvelope(ctx context.Context, t target, old *metapb.Manifest, env *metapb.Envelope, ifCurrent bool) (*metapb.Manifest, error) {
	u := &metapb.UpdateVersion{VersionId: old.VersionId, Envelope: env, IfSalt: old.GetEnvelope().GetSalt()}
	if status := initialReplicationStatus(t.events); status != "" {
		u.Replication = &status
	}
	cmd := e.newCommand(t)
	cmd.Needs = max(cmd.Needs, uint32(release.KeyRotation))
	if e.TracksDeliveries() {
		cmd.Needs = max(cmd.Needs, uint32(release.Deliveries))
	}
	cmd.Op = &metapb.Command_UpdateVersion{UpdateVersion: u}
	if ifCurrent && e.catalog.protocolLevel() >= release.AtomicRotation {
		u.IfCurrent, cmd.Needs = true, max(cmd.Needs, uint32(release.AtomicRotation))
	}
	res, err := e.commit(ctx, t, cmd)
	// The outcome is unknown. The command is safe to repeat, but if the retry is rejected, the
	// first attempt may still have been applied.
	if kind.Is(err, kind.Unavailable) && ctx.Err() == nil {
		if again, retryErr := e.commit(ctx, t, cmd); retryErr == nil {
			return again.Manifest, nil
		}
	}
	return res.GetManifest(), err
}
