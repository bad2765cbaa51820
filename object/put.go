package object

import (
	"context"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Put stores an object, as described in the package documentation. As on AWS, an object uploaded
// without a checksum gets a CRC64NVME.
func (e *Engine) Put(ctx context.Context, r PutRequest) (PutResult, error) {
	version, err := id.Random[id.Version](e.cfg.Rand)
	if err != nil {
		return PutResult{}, err
	}
	return e.putVersion(ctx, r, version, func(target) error { return nil })
}

// putVersion stores an object under the given version ID. It calls beforeCommit with the bucket's
// final settings; an error from it aborts the write.
func (e *Engine) putVersion(ctx context.Context, r PutRequest, version id.Version, beforeCommit func(target) error) (PutResult, error) {
	if r.Size > MaxPutSize {
		return PutResult{}, kind.New(kind.EntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	}
	t, err := e.target(ctx, r.Bucket, r.Key)
	if err != nil {
		return PutResult{}, err
	}
	objectKey, envelope, err := e.newEnvelope(ctx, sealing{r.Customer, r.SSE}, t, version)
	if err != nil {
		return PutResult{}, err
	}
	defer objectKey.Zero()
	if r.Checksum == nil {
		r.Checksum = askFor(metapb.Checksum_CRC64NVME)
	}
	s, err := e.store(ctx, content{group: t.group, number: 1, body: r.Body, size: r.Size,
		contentMD5: r.ContentMD5, checksum: r.Checksum, objectKey: objectKey, showMD5: showsMD5(envelope), whole: true})
	if err != nil {
		return PutResult{}, err
	}
	m := newManifest(version, r.Attributes, s.part)
	m.Envelope = envelope
	if m.Checksum, err = e.objectChecksum(&metapb.Checksum{Algorithm: r.Checksum.Algorithm, Type: metapb.Checksum_FULL_OBJECT}, s.sum, objectKey); err != nil {
		e.discard(ctx, s.part)
		return PutResult{}, err
	}
	if err := e.inTime(ctx, s); err != nil {
		return PutResult{}, err
	}
	if t, err = e.renew(ctx, t, r.Events); err == nil {
		err = beforeCommit(t)
	}
	if err != nil {
		e.discard(ctx, s.part)
		return PutResult{}, err
	}
	return e.publish(ctx, t, m, &metapb.PutVersion{Condition: r.Condition.proto(), Versioning: t.versioning}, s.sum)
}

// newManifest returns the manifest of a single-part object.
func newManifest(version id.Version, a Attributes, p *metapb.Part) *metapb.Manifest {
	return &metapb.Manifest{
		VersionId: version[:], NullVersion: true, Size: p.Size, Etag: p.Etag, ModifiedMs: p.ModifiedMs,
		Parts: []*metapb.Part{p}, Headers: a.Headers, Metadata: a.Metadata, StorageClass: a.StorageClass, Tags: a.Tags,
		Retention: a.Retention.proto(), LegalHold: a.LegalHold, HoldReleased: a.HoldReleased, Owner: a.Owner, Acl: a.ACL, Writer: a.Writer,
	}
}

// setObjectChecksum stores sum in c and returns c. The value is encrypted with the object key, if
// any, so that it can be read without unwrapping the key of a part.
func (e *Engine) objectChecksum(c *metapb.Checksum, sum []byte, key *seal.ObjectKey) (_ *metapb.Checksum, err error) {
	c.Value, c.Sealed, err = keepSum(key, checksumLabel, sum, e.cfg.Rand)
	return c, err
}

// commitVersion commits a version, and deletes its new shards if the commit is rejected.
func (e *Engine) publish(ctx context.Context, t target, m *metapb.Manifest, put *metapb.PutVersion, sum []byte) (PutResult, error) {
	if put.Manifest = m; !put.Fill {
		put.Order = t.order
	}
	if m.Replication == "" {
		m.Replication = replicationOf(t.events)
	}
	cmd := e.command(t)
	m.Writer = e.signed(cmd, m.Writer)
	cmd.Op = &metapb.Command_PutVersion{PutVersion: put}
	if err := e.commitWithinQuota(ctx, t, cmd, growth(cmd)); err != nil {
		if definitelyFailed(err) && len(put.ShareFrom) == 0 {
			for _, p := range m.Parts {
				e.discard(ctx, p)
			}
		}
		return PutResult{}, err
	}
	out := putResult(m, sum)
	out.VersionID = newVersionText(m.VersionId, t.versioning)
	return out, nil
}

func putResult(m *metapb.Manifest, sum []byte) PutResult {
	r := PutResult{SSE: sseOf(m.Envelope), ETag: m.Etag, Modified: modified(m.ModifiedMs), Size: int64(m.Size), Tags: m.Tags}
	if sum != nil {
		r.Checksum = checksumValue(m.Checksum, sum)
	}
	return r
}

// lastModifiedTime converts Unix milliseconds to a Last-Modified time, which HTTP limits to whole
// seconds.
func modified(ms int64) time.Time { return time.Unix(min(ms, maxReportedMs)/1000, 0).UTC() }

func (c Condition) proto() *metapb.Condition {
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
