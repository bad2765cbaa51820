package object

import (
	"context"
	"crypto/md5" //nolint:gosec // the ETag of a multipart object is made of MD5s by definition
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Adoption describes a version to be copied from another store into this cluster. The copy keeps
// the version's ID, modification time and ETag.
type Adoption struct {
	Bucket, Key string
	ID          id.Version
	Null        bool // the version is addressed by the ID "null"
	// After is the version that the caller expects to be the key's newest, or zero if it expects
	// the key to have no versions. If the expectation is wrong, Adopt fails with kind.Conflict.
	// This keeps versions in order when several callers copy them concurrently.
	After        id.Version
	DeleteMarker bool // if set, Modified is the only field below that is used
	Modified     time.Time
	ETag         string
	// VerifyETag makes Adopt reject data that does not match ETag. It requires that ETag is the MD5
	// of the data, or the MD5 of the parts' MD5s.
	VerifyETag bool
	Checksum   *ChecksumValue // source checksum to verify the data against; may be nil
	SSE        seal.SSE
	Customer   *seal.CustomerKey // SSE-C key, if available; mutually exclusive with SSE
	Size       int64             // total size of all parts; data of any other length is rejected
	Multipart  bool
	Parts      []AdoptedPart // exactly one unless Multipart is set
	// Sealed, if set, provides an SSE-C version as ciphertext. It replaces Checksum, SSE, Customer
	// and Parts.
	Sealed *SealedData
	// MinIO, if set, means that Parts provide MinIO's SSE-C ciphertext, including its package
	// headers, under the original part numbers. Size is still the size of the plaintext. VerifyETag,
	// Checksum and SSE are ignored, and Customer is optional. An invalid header is kind.Corrupt.
	MinIO *MinIOSealed
	Attributes
	// Origin, if set, identifies the store that still holds the data. Parts must then be empty, and
	// FillData copies the data later.
	Origin *metapb.Origin
	Events EventsFunc // nil to generate no events

	fill bool
	// replica is set if the version was replicated from another cluster. Such versions are ordered
	// by modification time.
	replica bool
	// restore is set if the version is stored like a normal upload. See RestoreSealed.
	restore bool
}

// newAdoptionEnvelope returns the envelope of an adopted version. The key is nil if the data is
// unencrypted or arrives as ciphertext.
func (e *Engine) newAdoptionEnvelope(ctx context.Context, t target, a *Adoption) (*seal.ObjectKey, *metapb.Envelope, error) {
	if a.Sealed != nil {
		envelope, err := e.admitEnvelope(ctx, t, a)
		return nil, envelope, err
	}
	if a.MinIO != nil {
		envelope, err := e.newMinIOEnvelope(ctx, t, a)
		return nil, envelope, err
	}
	return e.newEnvelope(ctx, encryptionSpec{customer: a.Customer, sse: a.SSE}, t, a.ID)
}

// AdoptedPart is the data source for one part of an Adoption. Open returns the data and its length.
type AdoptedPart struct {
	Number int
	Open   func(ctx context.Context) (io.ReadCloser, int64, error)
}

// maxConcurrentAdoptedParts is the number of parts of one object that are copied in parallel.
const maxConcurrentAdoptedParts = 4

// AdoptionInitiator is the Initiator of the temporary uploads that Adopt creates for multipart
// objects. Such an upload normally outlives the call only if the process crashes.
const AdoptionInitiator = "adoption"

// Adopt copies a version from another store into this cluster. The version becomes visible once all
// of its data is stored and verified. If a.Origin is set, it becomes visible immediately. Adopt
// does nothing if the version already exists.
func (e *Engine) Adopt(ctx context.Context, a *Adoption) error {
	t, err := e.resolveTarget(ctx, a.Bucket, a.Key)
	if err != nil {
		return err
	}
	return e.adopt(ctx, t, a)
}

func (e *Engine) adopt(ctx context.Context, t target, a *Adoption) error {
	condition := a.configureOrdering(&t)
	if existing, err := e.queryVersion(ctx, t, a.ID.String(), &metapb.GetVersion{WithoutParts: true}); existing != nil {
		return nil
	} else if !kind.Is(err, kind.NoSuchVersion) {
		return err
	}
	if err := e.checkNotFuture("version", a.Modified); err != nil {
		return err
	}
	switch {
	case a.DeleteMarker:
		return e.adoptDeleteMarker(ctx, t, a, condition)
	case a.Origin != nil:
		return e.adoptWithoutData(ctx, t, a, condition)
	case a.Multipart:
		return e.adoptMultipart(ctx, t, a, condition)
	}
	return e.adoptSinglePart(ctx, t, a, condition)
}

// configureOrdering sets the versioning mode and version order of t for this adoption. It returns
// the condition under which the version may be committed.
func (a *Adoption) configureOrdering(t *target) *metapb.Condition {
	switch {
	case a.restore:
		return nil
	case !a.Null:
		t.versioning = metapb.Versioning_ENABLED
	case t.versioning == metapb.Versioning_ENABLED:
		t.versioning = metapb.Versioning_SUSPENDED
	}
	t.order = metapb.Order_COMMIT
	// A replicated version with the null version ID is also ordered by modification time. A newer
	// delete marker may have arrived first, and the condition below would not detect it.
	if a.replica {
		t.order = metapb.Order_TIME
	}
	switch {
	case a.replica && !a.Null:
		return nil
	case a.After != (id.Version{}):
		return &metapb.Condition{IfVersion: a.After[:]}
	}
	return &metapb.Condition{IfNoneMatch: "*"}
}

// newBackdatedCommand creates a command for a version that keeps its original modification time. It
// also returns that time as modifiedMs, which the caller must set in the command's operation.
//
// Older nodes use the command's timestamp as the modification time. Until all nodes are upgraded,
// the timestamp is therefore set to the original time, and modifiedMs is 0. The timestamp is never
// in the future, because object locks are evaluated against it.
func (e *Engine) newBackdatedCommand(t target, a *Adoption) (cmd *metapb.Command, modifiedMs int64) {
	cmd, modifiedMs = e.newCommand(t), a.Modified.UnixMilli()
	if e.catalog.protocolLevel() < release.Replication {
		cmd.NowMs = min(cmd.NowMs, modifiedMs)
		return cmd, 0
	}
	cmd.Needs = max(cmd.Needs, uint32(a.requiredLevel()))
	return cmd, modifiedMs
}

// requiredLevel returns the protocol level that the adoption's commands require. It assumes that
// the cluster is at level release.Replication or higher.
func (a *Adoption) requiredLevel() release.Level {
	switch {
	case a.MinIO != nil, a.Sealed != nil && a.Sealed.Envelope.IsMinIO():
		return release.MinIOCiphertext
	case a.Sealed != nil:
		return release.CiphertextReplication
	}
	return release.Replication
}

func (e *Engine) adoptDeleteMarker(ctx context.Context, t target, a *Adoption, cond *metapb.Condition) error {
	t, err := e.refreshEvents(ctx, t, a.Events)
	if err != nil {
		return err
	}
	cmd, modifiedMs := e.newBackdatedCommand(t, a)
	cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{Condition: cond, MarkerId: a.ID[:], Versioning: t.versioning, Order: t.order, Owner: a.Owner, ModifiedMs: modifiedMs,
		Replication: a.replicationStatus(t)}}
	_, err = e.commit(ctx, t, cmd)
	return err
}

// adoptSinglePart stores an object that was uploaded in a single request.
func (e *Engine) adoptSinglePart(ctx context.Context, t target, a *Adoption, cond *metapb.Condition) error {
	if a.Sealed != nil {
		return e.adoptSealed(ctx, t, a, cond)
	}
	if len(a.Parts) != 1 {
		return kind.New(kind.InvalidArgument, "object: a non-multipart object must have exactly 1 part, got %d", len(a.Parts))
	}
	if a.MinIO != nil {
		return e.adoptMinIOObject(ctx, t, a, cond)
	}
	var want []byte
	if a.VerifyETag {
		var err error
		if want, err = hex.DecodeString(a.ETag); err != nil || len(want) != md5.Size {
			return kind.New(kind.InvalidArgument, "object: ETag %q is not an MD5 digest", a.ETag)
		}
	}
	key, envelope, err := e.newAdoptionEnvelope(ctx, t, a)
	if err != nil {
		return err
	}
	defer key.Zero()
	checksum := newChecksumRequest(metapb.Checksum_CRC64NVME)
	if source := e.adoptedChecksum(a); source != nil {
		checksum = newChecksumRequest(source.Algorithm)
		checksum.Want = func() (string, error) { return source.Value, nil }
	}
	s, err := e.writer.storeFromSource(ctx, &a.Parts[0], bodySpec{group: t.group, number: 1, contentMD5: want, checksum: checksum,
		objectKey: key, etagIsMD5: hasMD5ETag(envelope), onlyPart: true})
	if err != nil {
		return err
	}
	if s.part.Size != uint64(a.Size) {
		e.writer.discardShards(ctx, s.part)
		return sourceSizeMismatchError(int64(s.part.Size), a.Size)
	}
	m := newManifest(a.ID, a.Attributes, s.part)
	m.Envelope = envelope
	if m.Checksum, err = e.setObjectChecksum(&metapb.Checksum{Algorithm: checksum.Algorithm, Type: metapb.Checksum_FULL_OBJECT}, s.sum, key); err != nil {
		e.writer.discardShards(ctx, s.part)
		return err
	}
	return e.commitAdoption(ctx, t, a, m, cond)
}

// commitAdoption commits the manifest of an object that is not multipart. It deletes the object's
// shards if the commit is rejected.
func (e *Engine) commitAdoption(ctx context.Context, t target, a *Adoption, m *metapb.Manifest, cond *metapb.Condition) error {
	t, err := e.refreshEvents(ctx, t, a.Events)
	if err != nil {
		e.writer.discardShards(ctx, m.Parts...)
		return err
	}
	m.Etag, m.ModifiedMs, m.Replication = a.ETag, a.Modified.UnixMilli(), a.replicationStatus(t)
	t.admission = a.keyAdmission(nil)
	cmd := e.newCommand(t)
	if e.catalog.protocolLevel() >= release.Replication { // see the handling of Fill in package fsm
		cmd.Needs = max(cmd.Needs, uint32(a.requiredLevel()))
	}
	cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m, Condition: cond, Versioning: t.versioning, Fill: a.fill, Order: t.order}}
	if _, err = e.commitWithinQuota(ctx, t, cmd, bytesAdded(cmd)); err != nil && definitelyFailed(err) {
		e.writer.discardShards(ctx, m.Parts...)
	}
	return err
}

func sourceSizeMismatchError(got, want int64) error {
	return kind.New(kind.IncompleteBody, "object: source sent %d bytes, expected %d", got, want)
}

// storeFromSource reads a part from its source and stores it.
func (dw *dataWriter) storeFromSource(ctx context.Context, p *AdoptedPart, spec bodySpec) (storedPart, error) {
	body, size, err := p.Open(ctx)
	if err != nil {
		return storedPart{}, err
	}
	defer body.Close()
	spec.body, spec.size = body, size
	s, err := dw.storeBody(ctx, spec)
	if err != nil {
		return storedPart{}, err
	}
	return s, dw.keepOrDiscard(ctx, nil, s)
}

// adoptMultipart stores an object through a multipart upload, which preserves the part boundaries
// of the source.
func (e *Engine) adoptMultipart(ctx context.Context, t target, a *Adoption, cond *metapb.Condition) error {
	u, key, err := e.createAdoptionUpload(ctx, t, a, AdoptionInitiator)
	defer key.Zero()
	if err != nil {
		return err
	}
	t.admission = a.keyAdmission(nil)
	if err := e.copyPartsAndComplete(ctx, t, a, u, key, cond); err != nil {
		// Clean up the stored parts even if ctx is already done.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolveOutcomeTimeout)
		defer cancel()
		cmd := e.newCommand(t)
		cmd.Op = &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: u.UploadId}}
		if _, abort := e.commit(ctx, t, cmd); abort != nil && !kind.Is(abort, kind.NoSuchUpload) {
			e.cfg.Logger.Warn("cannot abort a temporary upload; abort it manually", "bucket", a.Bucket, "upload", id.Upload(u.UploadId), "error", abort)
		}
		return err
	}
	return nil
}

func (e *Engine) copyPartsAndComplete(ctx context.Context, t target, a *Adoption, u *metapb.Upload, key *seal.ObjectKey, cond *metapb.Condition) error {
	if a.Sealed != nil {
		parts, err := e.storeUploadFrames(ctx, t, a.Sealed, u, nil)
		if err != nil {
			return err
		}
		return e.completeAdoptionUpload(ctx, t, a, u, parts, nil, cond)
	}
	parts, sums, err := e.adoptAllParts(ctx, t, a, u, key)
	if err != nil {
		return err
	}
	if whole := md5.Sum(slices.Concat(sums...)); a.VerifyETag && a.MinIO == nil && a.ETag != fmt.Sprintf("%x-%d", whole, len(parts)) { //nolint:gosec // see the import
		return kind.New(kind.BadDigest, "object: ETag mismatch: computed %x-%d, source reports %q", whole, len(parts), a.ETag)
	}
	return e.completeAdoptionUpload(ctx, t, a, u, parts, key, cond)
}

// createAdoptionUpload starts the multipart upload that receives the parts of an adopted object. The
// caller must zero the returned key, also after an error.
func (e *Engine) createAdoptionUpload(ctx context.Context, t target, a *Adoption, initiator string) (*metapb.Upload, *seal.ObjectKey, error) {
	upload, err := id.NewUpload(e.cfg.Now(), e.cfg.Rand)
	if err != nil {
		return nil, nil, err
	}
	key, envelope, err := e.newAdoptionEnvelope(ctx, t, a)
	if err != nil {
		return nil, nil, err
	}
	u := &metapb.Upload{
		UploadId: upload[:], VersionId: a.ID[:], Envelope: envelope, InitiatedMs: e.cfg.Now().UnixMilli(), Initiator: initiator,
		Headers: a.Headers, Metadata: a.Metadata, StorageClass: a.StorageClass, Tags: a.Tags,
		Retention: a.Retention.toProto(), LegalHold: a.LegalHold, HoldReleased: a.HoldReleased, Owner: a.Owner, Acl: a.ACL,
	}
	if source := e.adoptedChecksum(a); source != nil && a.MinIO == nil {
		u.ChecksumAlgorithm, u.ChecksumType = source.Algorithm, source.Type
	}
	t.admission = a.keyAdmission(nil)
	cmd := e.newCommand(t)
	cmd.Op = &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: u}}
	_, err = e.commit(ctx, t, cmd)
	return u, key, err
}

// completeAdoptionUpload creates the version from the parts of upload u.
func (e *Engine) completeAdoptionUpload(ctx context.Context, t target, a *Adoption, u *metapb.Upload, parts []*metapb.Part, key *seal.ObjectKey, cond *metapb.Condition) (err error) {
	complete := &metapb.CompleteUpload{UploadId: u.UploadId, VersionId: u.VersionId, Condition: cond, Versioning: t.versioning, Parts: toCompleteParts(parts), Etag: a.ETag, ExpectSize: 1 + a.Size, Fill: a.fill, Order: t.order}
	if complete.Checksum, err = e.verifyAdoptedParts(a, u, parts, key); err != nil {
		return err
	}
	if t, err = e.refreshEvents(ctx, t, a.Events); err != nil {
		return err
	}
	complete.Replication, t.admission = a.replicationStatus(t), a.keyAdmission(u)
	cmd, modifiedMs := e.newBackdatedCommand(t, a)
	complete.ModifiedMs = modifiedMs
	cmd.Op = &metapb.Command_CompleteUpload{CompleteUpload: complete}
	var size uint64
	// Only this kind of upload needs a quota check here. For other uploads, each part was counted
	// when it was stored.
	if u.Initiator == AdoptionInitiator {
		size = bytesAdded(cmd)
	}
	_, err = e.commitWithinQuota(ctx, t, cmd, size)
	return err
}

// verifyAdoptedParts checks that the parts make up the adopted object, and returns its checksum.
func (e *Engine) verifyAdoptedParts(a *Adoption, u *metapb.Upload, parts []*metapb.Part, key *seal.ObjectKey) (*metapb.Checksum, error) {
	if a.Sealed != nil {
		return a.Sealed.Checksum, a.Sealed.checkComplete(parts)
	}
	if size := totalPartSize(parts); size != a.Size {
		return nil, sourceSizeMismatchError(size, a.Size)
	}
	if a.MinIO != nil { // a checksum of the plaintext cannot be computed without the key
		return nil, nil
	}
	r := &CompleteRequest{Parts: make([]CompletePart, len(parts))}
	if u.ChecksumAlgorithm != metapb.Checksum_NONE { // see adoptedChecksum
		r.Checksum = a.Checksum
	}
	if u.ChecksumType == metapb.Checksum_COMPOSITE { // a composite checksum requires a checksum for every part
		for i, p := range parts {
			sum, err := decodePartChecksum(p, key)
			if err != nil {
				return nil, err
			}
			r.Parts[i].ChecksumAlgorithm, r.Parts[i].Checksum = u.ChecksumAlgorithm, formatChecksum(sum, metapb.Checksum_FULL_OBJECT, 0)
		}
	}
	checksum, _, err := e.computeUploadChecksum(u, parts, r, key)
	return checksum, err
}

// adoptAllParts stores the parts of the adopted object concurrently. It returns the part records in
// order, along with the MD5 digests of the parts.
func (e *Engine) adoptAllParts(ctx context.Context, t target, a *Adoption, u *metapb.Upload, key *seal.ObjectKey) ([]*metapb.Part, [][]byte, error) {
	parts, sums := make([]*metapb.Part, len(a.Parts)), make([][]byte, len(a.Parts))
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrentAdoptedParts)
	for i := range a.Parts {
		if groupCtx.Err() != nil {
			break
		}
		g.Go(func() (err error) {
			if a.MinIO == nil {
				parts[i], sums[i], err = e.adoptPart(groupCtx, t, &a.Parts[i], u, key)
			} else if parts[i], err = e.storeMinIOPart(groupCtx, t, a, &a.Parts[i], u.Envelope); err == nil {
				err = e.commitPart(groupCtx, t, u, parts[i])
			}
			return err
		})
	}
	if g.Wait() != nil || ctx.Err() != nil {
		return nil, nil, context.Cause(groupCtx)
	}
	return parts, sums, nil
}

func (e *Engine) adoptPart(ctx context.Context, t target, p *AdoptedPart, u *metapb.Upload, key *seal.ObjectKey) (*metapb.Part, []byte, error) {
	checksum, _, err := choosePartChecksum(u, nil)
	if err != nil {
		return nil, nil, err
	}
	s, err := e.writer.storeFromSource(ctx, p, bodySpec{group: t.group, number: uint32(p.Number), checksum: checksum,
		objectKey: key, etagIsMD5: hasMD5ETag(u.Envelope), needMD5: true})
	if err != nil {
		return nil, nil, err
	}
	if err := e.commitPart(ctx, t, u, s.part); err != nil {
		return nil, nil, errors.Join(err, ctx.Err())
	}
	return s.part, s.md5, nil
}
