package object

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// SealedData is the data of an SSE-C version that arrives as ciphertext, without its key.
type SealedData struct {
	*ciphertext.Descriptor
	Body io.Reader // frames, as defined by package ciphertext; nil if no data was sent
	// Blocked, if not nil, is the error to return instead of creating a version. Key rotations are
	// still applied, so that a leaked key can be retired.
	Blocked error
	// RotationDenied, if not nil, is the reason that the envelope of an existing version must not be
	// replaced.
	RotationDenied error
}

// SupportsCiphertext reports whether all nodes can store SSE-C versions from other clusters.
func (e *Engine) SupportsCiphertext() bool {
	return e.catalog.protocolLevel() >= release.CiphertextReplication
}

// RestoreSealed stores an SSE-C version that was rescued without its encryption key. As with a
// normal upload, the version becomes the newest one of its object. It keeps its version ID, because
// the envelope is bound to that ID. If a.Sealed does not provide all the data, RestoreSealed
// returns the position of the first missing part. It returns 0 once the version is stored. If the
// version exists, it follows a later key rotation.
func (e *Engine) RestoreSealed(ctx context.Context, a *Adoption) (missingPart int, err error) {
	t, err := e.resolveTarget(ctx, a.Bucket, a.Key)
	if err != nil {
		return 0, err
	}
	d := a.Sealed
	a.ID, a.ETag, a.Size, a.Multipart, a.Modified, a.restore = d.Version, d.ETag, d.Size, d.Multipart, e.cfg.Now(), true
	switch existing, err := e.queryVersion(ctx, t, a.ID.String(), &metapb.GetVersion{PlaceTo: 1}); {
	case existing != nil && !d.matchesManifest(existing):
		return 0, errCiphertextMismatch()
	case existing != nil:
		return 0, e.followRotation(ctx, t, a, true)
	case !kind.Is(err, kind.NoSuchVersion):
		return 0, err
	}
	return e.acceptSealed(ctx, t, a)
}

// matchesManifest reports whether m stores the ciphertext that d describes. Comparing version IDs
// is not enough, because an import that has the client's key re-encrypts the data.
func (d *SealedData) matchesManifest(m *metapb.Manifest) bool {
	return d.matchesEnvelope(m.Envelope) && len(m.Parts) > 0 && bytes.Equal(m.Parts[0].StreamId, d.Stream)
}

// matchesEnvelope reports whether env and the envelope of d can hold the same object key: both must
// be native SSE-C envelopes, or both must stem from the same MinIO object.
func (d *SealedData) matchesEnvelope(env *metapb.Envelope) bool {
	return isSSEC(env) && bytes.Equal(env.MinioIv, d.Envelope.MinIOIV)
}

func errCiphertextMismatch() error {
	return kind.New(kind.InvalidRequest, "cannot apply the key rotation: the replica has different ciphertext; rotate its SSE-C key on the destination cluster")
}

// acceptSealed stores the parts that a sender has pushed, and creates the version once it is
// complete. It returns the position of the first missing part, or 0 if none is missing.
func (e *Engine) acceptSealed(ctx context.Context, t target, a *Adoption) (missingPart int, err error) {
	envelope, err := e.admitEnvelope(ctx, t, a)
	switch {
	case a.Sealed.Blocked != nil:
		return 0, a.Sealed.Blocked
	case err != nil:
		return 0, err
	case a.Multipart:
		return e.acceptSealedParts(ctx, t, a, envelope)
	case a.Sealed.Body == nil:
		return 1, nil
	}
	return 0, e.adopt(ctx, t, a)
}

// admitEnvelope binds the envelope of a.Sealed to the local version, and checks its key name before
// any data is received.
func (e *Engine) admitEnvelope(ctx context.Context, t target, a *Adoption) (*metapb.Envelope, error) {
	d := a.Sealed
	if level, err := e.catalog.awaitLevel(ctx, a.requiredLevel()); err != nil {
		return nil, err
	} else if level < a.requiredLevel() {
		return nil, kind.New(kind.InvalidRequest, `The destination cannot accept SSE-C versions until its upgrade is finished. Run "holdfast admin upgrade finish" there`)
	}
	if d.Version != a.ID || d.Size != a.Size || d.ETag != a.ETag {
		return nil, kind.New(kind.InvalidArgument, "the ciphertext belongs to version %s, want %s", d.Version, a.ID)
	}
	if err := e.checkNotFuture("key rotation", time.UnixMilli(d.RewrappedMs)); err != nil {
		return nil, err
	}
	bound, err := e.cfg.BindingKey.Rebind(d.Envelope, d.Bucket, t.kmsLocation(a.ID).Binding)
	if err != nil {
		return nil, err
	}
	env := ciphertext.StoredEnvelope(bound)
	env.RewrappedMs = d.RewrappedMs
	t.admission = a.keyAdmission(nil)
	return env, e.admitReplicaKey(ctx, t, d.KeyName, env)
}

// errVersionRejected converts an access denial into an error that affects only one version. The
// sender would treat status 403 as a credentials problem and stop sending all other versions.
func errVersionRejected(denial error) error {
	return kind.New(kind.InvalidRequest, "The destination rejected this version: %v", denial)
}

// adoptSealed stores an SSE-C version that is not multipart.
func (e *Engine) adoptSealed(ctx context.Context, t target, a *Adoption, cond *metapb.Condition) error {
	envelope, err := e.admitEnvelope(ctx, t, a)
	if err != nil {
		return err
	}
	var stored []storedPart
	parts, err := e.writer.storeFrames(ctx, t, a.Sealed, e.partBinder(t, a.ID, envelope), nil, func(s storedPart) error { stored = append(stored, s); return nil })
	if err == nil {
		err = a.Sealed.checkComplete(parts)
	}
	if err := e.writer.keepOrDiscard(ctx, err, stored...); err != nil {
		return err
	}
	m := newManifest(a.ID, a.Attributes, parts[0])
	m.Parts, m.Size, m.Envelope, m.Checksum = parts, uint64(a.Size), envelope, a.Sealed.Checksum
	return e.commitAdoption(ctx, t, a, m, cond)
}

func (d *SealedData) checkComplete(parts []*metapb.Part) error {
	if size := totalPartSize(parts); len(parts) != d.Parts || size != d.Size {
		return kind.New(kind.IncompleteBody, "object: source sent %d bytes in %d parts, expected %d bytes in %d parts", size, len(parts), d.Size, d.Parts)
	}
	return nil
}

// storeFrames stores each part in d.Body and calls commit for it. The parts argument holds the
// parts stored earlier, and storeFrames returns it with the new parts appended.
func (dw *dataWriter) storeFrames(ctx context.Context, t target, d *SealedData, binder *seal.PartBinder, parts []*metapb.Part, commit func(storedPart) error) ([]*metapb.Part, error) {
	for d.Body != nil {
		p, stream, err := ciphertext.ReadFrame(d.Body)
		switch n := len(parts); {
		case err == io.EOF: //nolint:errorlint // a wrapped EOF is a broken connection
			return parts, nil
		case err != nil:
			return nil, classifyBodyError(err)
		case n == d.Parts, n == 0 && !bytes.Equal(p.StreamId, d.Stream), n > 0 && p.Number <= parts[n-1].Number:
			return nil, kind.New(kind.BadDigest, "unexpected part %d in SSE-C transfer", p.Number)
		}
		if p.WrappedKey, err = binder.Bind(ciphertext.Part(p)); err != nil {
			return nil, kind.New(kind.BadDigest, "invalid key record in SSE-C transfer: %v", err)
		}
		s, err := dw.storeFrame(ctx, t, p, stream)
		if err == nil {
			err = commit(s)
		}
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return parts, nil
}

// storeFrame stores the ciphertext of part p, and records its location in p.
func (dw *dataWriter) storeFrame(ctx context.Context, t target, p *metapb.Part, stream io.Reader) (s storedPart, err error) {
	if p.Size == 0 { // reads look up no placement for an empty part, so it must be inline
		if p.Inline, err = io.ReadAll(stream); err != nil {
			return s, classifyBodyError(err)
		}
		return storedPart{part: p}, nil
	}
	if s, err = dw.storeBody(ctx, bodySpec{group: t.group, number: p.Number, body: stream, size: seal.SealedLen(int64(p.Size))}); err != nil {
		return s, err
	}
	p.DataId, p.Placement, p.Inline, p.ModifiedMs = s.part.DataId, s.part.Placement, s.part.Inline, s.part.ModifiedMs
	s.part = p
	return s, nil
}

// storeUploadFrames is like storeFrames, but adds the parts to upload u.
func (e *Engine) storeUploadFrames(ctx context.Context, t target, d *SealedData, u *metapb.Upload, parts []*metapb.Part) ([]*metapb.Part, error) {
	return e.writer.storeFrames(ctx, t, d, e.partBinder(t, d.Version, u.Envelope), parts, func(s storedPart) error {
		if err := e.writer.keepOrDiscard(ctx, nil, s); err != nil {
			return err
		}
		if err := e.commitPart(ctx, t, u, s.part); err != nil {
			return errors.Join(err, ctx.Err())
		}
		return nil
	})
}

// acceptSealedParts is like acceptReplicaParts, but for ciphertext. Parts keep their numbers,
// because their keys are bound to those numbers. Parts arrive in order, so the count of stored
// parts determines where the transfer resumes.
func (e *Engine) acceptSealedParts(ctx context.Context, t target, a *Adoption, envelope *metapb.Envelope) (missingPart int, err error) {
	d := a.Sealed
	u, parts, done, err := e.openReplicaUpload(ctx, t, a, d.Body != nil)
	switch {
	case done || err != nil:
		return 0, err
	case u == nil:
		return 1, nil
	// The key was rotated or named since the upload started. The version must never be created with
	// the old envelope, because a lock would then prevent its replacement.
	case !d.matchesEnvelope(u.Envelope) || isNewerEnvelope(envelope, u.Envelope) || u.Envelope.KeyName == "" && envelope.KeyName != "",
		len(parts) > 0 && !bytes.Equal(parts[0].StreamId, d.Stream):
		return 1, e.abortReplicaUpload(ctx, t, u)
	case len(parts) == d.Skipped:
		if parts, err = e.storeUploadFrames(ctx, t, d, u, parts); err != nil {
			return 0, err
		}
	}
	if len(parts) < d.Parts {
		return len(parts) + 1, nil
	}
	return e.completeReplicaUpload(ctx, t, a, u, parts, nil)
}
