package object

import (
	"context"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Put stores an object, as described in the package documentation. As on AWS, a CRC64NVME checksum
// is computed if the client does not supply a checksum.
func (e *Engine) Put(ctx context.Context, r PutRequest) (PutResult, error) {
	version, err := id.Random[id.Version](e.cfg.Rand)
	if err != nil {
		return PutResult{}, err
	}
	return e.putVersion(ctx, r, version, nil, func(target) error { return nil })
}

// putVersion stores an object under the given version ID. It calls beforeCommit with the bucket's
// final settings, and aborts the write if beforeCommit returns an error. ifSource is nil unless an
// object is copied onto itself.
func (e *Engine) putVersion(ctx context.Context, r PutRequest, version id.Version, ifSource *metapb.SourceCondition, beforeCommit func(target) error) (PutResult, error) {
	if r.Size > MaxPutSize {
		return PutResult{}, kind.New(kind.EntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	}
	t, objectKey, envelope, err := e.beginPut(ctx, &r, version)
	if err != nil {
		return PutResult{}, err
	}
	defer objectKey.Zero()
	s, err := e.writer.storeBody(ctx, bodySpec{group: t.group, number: 1, body: r.Body, size: r.Size,
		contentMD5: r.ContentMD5, checksum: r.Checksum, objectKey: objectKey, etagIsMD5: hasMD5ETag(envelope), onlyPart: true})
	if err != nil {
		return PutResult{}, err
	}
	m := newManifest(version, r.Attributes, s.part)
	m.Envelope = envelope
	m.Checksum, err = e.setObjectChecksum(&metapb.Checksum{Algorithm: r.Checksum.Algorithm, Type: metapb.Checksum_FULL_OBJECT}, s.sum, objectKey)
	if err := e.writer.keepOrDiscard(ctx, err, s); err != nil {
		return PutResult{}, err
	}
	if t, err = e.refreshTarget(ctx, t, r.Events); err == nil {
		err = beforeCommit(t)
	}
	if err != nil {
		e.writer.discardShards(ctx, s.part)
		return PutResult{}, err
	}
	return e.commitVersion(ctx, t, m, &metapb.PutVersion{Condition: r.Condition.toProto(), IfSource: ifSource, Versioning: t.versioning}, s.sum)
}

// beginPut makes the checks that precede the body of a PUT, and sets the default checksum in r. The
// caller must zero the returned key.
func (e *Engine) beginPut(ctx context.Context, r *PutRequest, version id.Version) (target, *seal.ObjectKey, *metapb.Envelope, error) {
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err != nil {
		return t, nil, nil, err
	}
	t.admission.key = r.Customer
	if r.Checksum == nil {
		r.Checksum = newChecksumRequest(metapb.Checksum_CRC64NVME)
	}
	key, envelope, err := e.newEnvelope(ctx, encryptionSpec{r.Customer, r.SSE}, t, version)
	if err == nil {
		err = e.precheckKey(ctx, t, envelope)
	}
	if err == nil {
		err = e.catalog.requireLevelForChecksum(ctx, r.Checksum.Algorithm)
	}
	if err != nil {
		key.Zero()
		return t, nil, nil, err
	}
	return t, key, envelope, nil
}

// newManifest returns the manifest of a single-part object.
func newManifest(version id.Version, attrs Attributes, p *metapb.Part) *metapb.Manifest {
	return &metapb.Manifest{
		VersionId: version[:], NullVersion: true, Size: p.Size, Etag: p.Etag, ModifiedMs: p.ModifiedMs,
		Parts: []*metapb.Part{p}, Headers: attrs.Headers, Metadata: attrs.Metadata, StorageClass: attrs.StorageClass, Tags: attrs.Tags,
		Retention: attrs.Retention.toProto(), LegalHold: attrs.LegalHold, HoldReleased: attrs.HoldReleased, Owner: attrs.Owner, Acl: attrs.ACL, Writer: attrs.Writer,
	}
}

// setObjectChecksum stores sum in c and returns c. For an encrypted object, the checksum is
// encrypted with the object key, so that reading it does not require the key of any part.
func (e *Engine) setObjectChecksum(c *metapb.Checksum, sum []byte, key *seal.ObjectKey) (_ *metapb.Checksum, err error) {
	c.Value, c.Sealed, err = encodeChecksum(key, checksumLabel, sum, e.cfg.Rand)
	return c, err
}

// commitVersion commits a version, and deletes its new shards if the commit is rejected.
func (e *Engine) commitVersion(ctx context.Context, t target, m *metapb.Manifest, put *metapb.PutVersion, sum []byte) (PutResult, error) {
	if put.Manifest = m; !put.Fill {
		put.Order = t.order
	}
	if m.Replication == "" {
		m.Replication = initialReplicationStatus(t.events)
	}
	cmd := e.newCommand(t)
	m.Writer = e.writerForCommand(cmd, m.Writer)
	cmd.Op = &metapb.Command_PutVersion{PutVersion: put}
	if put.IfSource != nil {
		cmd.Needs = max(cmd.Needs, uint32(release.AtomicRotation))
	}
	res, err := e.commitWithinQuota(ctx, t, cmd, bytesAdded(cmd))
	if err != nil {
		if definitelyFailed(err) && len(put.ShareFrom) == 0 {
			e.writer.discardShards(ctx, m.Parts...)
		}
		return PutResult{}, err
	}
	out := newPutResult(m, sum)
	// The group may have advanced the time, to keep the versions of the key in order.
	out.Modified = lastModifiedTime(res.GetManifest().GetModifiedMs())
	out.VersionID = formatNewVersionID(m.VersionId, t.versioning)
	return out, nil
}

func newPutResult(m *metapb.Manifest, sum []byte) PutResult {
	r := PutResult{SSE: sseFromEnvelope(m.Envelope), ETag: m.Etag, Modified: lastModifiedTime(m.ModifiedMs), Size: int64(m.Size), Tags: m.Tags}
	if sum != nil {
		r.Checksum = newChecksumValue(m.Checksum, sum)
	}
	return r
}

// lastModifiedTime converts Unix milliseconds to a Last-Modified time, which HTTP limits to whole
// seconds.
func lastModifiedTime(ms int64) time.Time { return time.Unix(min(ms, maxReportedMs)/1000, 0).UTC() }

func (c Condition) toProto() *metapb.Condition {
	if c == (Condition{}) {
		return nil
	}
	p := &metapb.Condition{IfMatch: c.IfMatch, IfNoneMatch: c.IfNoneMatch}
	if !c.IfLastModified.IsZero() {
		p.IfModifiedMs = c.IfLastModified.UnixMilli()
	}
	if c.IfSize != nil {
		p.IfSize = *c.IfSize + 1
	}
	if !c.IfIdentity.IsZero() {
		p.IfVersion = c.IfIdentity[:]
	}
	return p
}
