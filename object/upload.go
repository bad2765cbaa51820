package object

import (
	"context"
	"encoding/hex"
	"fmt"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// CreateUpload starts a multipart upload. The upload ID later becomes the version ID of the
// completed object, so that a repeated completion request can find the object. The version ID must
// be chosen in advance because the encryption keys of the parts are bound to it.
func (e *Engine) CreateUpload(ctx context.Context, r CreateUploadRequest) (UploadInfo, error) {
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err != nil {
		return UploadInfo{}, err
	}
	if err := e.catalog.requireLevelForChecksum(ctx, r.ChecksumAlgorithm); err != nil {
		return UploadInfo{}, err
	}
	now := e.cfg.Now()
	upload, err := id.NewUpload(now, e.cfg.Rand)
	if err != nil {
		return UploadInfo{}, err
	}
	upload = bindUploadID(upload, t)
	version := id.Version(upload)
	t.admission.key = r.Customer
	key, envelope, err := e.newEnvelope(ctx, encryptionSpec{r.Customer, r.SSE}, t, version)
	if err != nil {
		return UploadInfo{}, err
	}
	key.Zero()
	u := &metapb.Upload{
		UploadId: upload[:], VersionId: version[:], Envelope: envelope, InitiatedMs: now.UnixMilli(),
		Headers: r.Headers, Metadata: r.Metadata, StorageClass: r.StorageClass, Tags: r.Tags,
		ChecksumAlgorithm: r.ChecksumAlgorithm, ChecksumType: r.ChecksumType,
		Retention: r.Retention.toProto(), LegalHold: r.LegalHold, HoldReleased: r.HoldReleased, Owner: r.Owner, Acl: r.ACL, Initiator: r.Initiator,
	}
	cmd := e.newCommand(t)
	u.Writer = e.writerForCommand(cmd, r.Writer)
	cmd.Op = &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: u}}
	if _, err := e.commit(ctx, t, cmd); err != nil {
		return UploadInfo{}, err
	}
	return newUploadInfo(r.Bucket, r.Key, u), nil
}

func newUploadInfo(bucket, key string, u *metapb.Upload) UploadInfo {
	return UploadInfo{
		Bucket: bucket, Key: key, UploadID: hex.EncodeToString(u.UploadId), Initiated: lastModifiedTime(u.InitiatedMs), StorageClass: u.StorageClass,
		Owner: u.Owner, Initiator: u.Initiator, Sealed: isSSEC(u.Envelope), SSE: sseFromEnvelope(u.Envelope), ChecksumAlgorithm: u.ChecksumAlgorithm, ChecksumType: u.ChecksumType,
	}
}

func errNoSuchUpload() error {
	return kind.New(kind.NoSuchUpload, "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.")
}

// lookupUpload returns the record of an upload. If withParts is set, it also returns the upload's
// parts.
func (e *Engine) lookupUpload(ctx context.Context, bucket, key, uploadID string, withParts bool) (target, *metapb.Upload, []*metapb.Part, error) {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return t, nil, nil, err
	}
	up, err := id.Parse[id.Upload](uploadID)
	if err != nil {
		return t, nil, nil, errNoSuchUpload()
	}
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetUpload{GetUpload: &metapb.GetUpload{UploadId: up[:], WithParts: withParts}}})
	if err != nil {
		return t, nil, nil, err
	}
	if a.Upload == nil {
		return t, nil, nil, errNoSuchUpload()
	}
	return t, a.Upload, a.Parts, nil
}

// lookupClientUpload is like lookupUpload, but hides the uploads created by replication or import.
// A client could otherwise tamper with the version by adding parts or completing the upload.
func (e *Engine) lookupClientUpload(ctx context.Context, bucket, key, uploadID string, withParts bool) (target, *metapb.Upload, []*metapb.Part, error) {
	t, u, parts, err := e.lookupUpload(ctx, bucket, key, uploadID, withParts)
	if err == nil && (u.Initiator == ReplicationInitiator || u.Initiator == AdoptionInitiator) {
		return t, nil, nil, errNoSuchUpload()
	}
	return t, u, parts, err
}

// UploadEncryption returns the server-managed encryption of an upload, and reports whether it uses
// SSE-C instead. It also finds a completed upload, because a client may repeat the completion.
func (e *Engine) UploadEncryption(ctx context.Context, bucket, key, uploadID string) (seal.SSE, bool, error) {
	t, u, _, err := e.lookupClientUpload(ctx, bucket, key, uploadID, false)
	env := u.GetEnvelope()
	if kind.Is(err, kind.NoSuchUpload) {
		var m *metapb.Manifest
		m, err = e.lookupCompletedUpload(ctx, t, uploadID)
		env = m.GetEnvelope()
	}
	return sseFromEnvelope(env), isSSEC(env), err
}

// PutPart stores a part. If the same part number is uploaded more than once, the last upload wins.
func (e *Engine) PutPart(ctx context.Context, r PartRequest) (PartInfo, error) {
	info, _, err := e.putPart(ctx, r, nil)
	return info, err
}

// putPart implements PutPart and also returns the upload record.
func (e *Engine) putPart(ctx context.Context, r PartRequest, onPreview PreviewFunc) (PartInfo, *metapb.Upload, error) {
	if r.Number < 1 || r.Number > MaxParts {
		return PartInfo{}, nil, kind.New(kind.InvalidArgument, "Part number must be an integer between 1 and 10000, inclusive")
	}
	if r.Size > MaxPutSize {
		return PartInfo{}, nil, kind.New(kind.EntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	}
	t, u, _, err := e.lookupClientUpload(ctx, r.Bucket, r.Key, r.UploadID, false)
	if err != nil {
		return PartInfo{}, nil, err
	}
	checksum, combine, err := choosePartChecksum(u, r.Checksum)
	if err == nil {
		err = e.catalog.requireLevelForChecksum(ctx, checksum.Algorithm)
	}
	if err != nil {
		return PartInfo{}, nil, err
	}
	key, err := e.unwrapUploadKey(ctx, u, r.Customer, t)
	if err != nil {
		return PartInfo{}, nil, err
	}
	defer key.Zero()
	t.admission.key = r.Customer
	if err := e.precheckKey(ctx, t, u.Envelope); err != nil {
		return PartInfo{}, nil, err
	}
	if err := onPreview.report(Preview{SSE: sseFromEnvelope(u.Envelope)}); err != nil {
		return PartInfo{}, nil, err
	}
	s, err := e.writer.storeBody(ctx, bodySpec{group: t.group, number: uint32(r.Number), body: r.Body, size: r.Size,
		contentMD5: r.ContentMD5, checksum: checksum, objectKey: key, etagIsMD5: hasMD5ETag(u.Envelope), combine: combine})
	if err != nil {
		return PartInfo{}, nil, err
	}
	if err := e.writer.keepOrDiscard(ctx, nil, s); err != nil {
		return PartInfo{}, nil, err
	}
	if err := e.commitPart(ctx, t, u, s.part); err != nil {
		return PartInfo{}, nil, err
	}
	info := newPartInfo(s.part, s.sum)
	info.SSE = sseFromEnvelope(u.Envelope)
	return info, u, nil
}

// commitPart adds a stored part to an upload. It deletes the part's shards if the part is rejected.
func (e *Engine) commitPart(ctx context.Context, t target, u *metapb.Upload, p *metapb.Part) error {
	t, err := e.refreshTarget(ctx, t, nil) // a quota may have been set while the body was being received
	var size uint64
	if err == nil {
		size, err = e.partGrowth(ctx, t, u, p)
	}
	if err == nil {
		cmd := e.newCommand(t)
		cmd.Op = &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: u.UploadId, Part: p}}
		_, err = e.commitWithinQuota(ctx, t, cmd, size)
	}
	if definitelyFailed(err) {
		e.writer.discardShards(ctx, p)
	}
	return err
}

// partGrowth returns the number of bytes by which storing p increases the bucket's quota usage. If
// p replaces an existing part, only the increase in size counts.
func (e *Engine) partGrowth(ctx context.Context, t target, u *metapb.Upload, p *metapb.Part) (uint64, error) {
	if t.quota == 0 || u.Initiator == AdoptionInitiator { // see groupUsage
		return 0, nil
	}
	q := &metapb.GetUpload{UploadId: u.UploadId, PartNumbers: []uint32{p.Number}}
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetUpload{GetUpload: q}})
	if err != nil {
		return 0, err
	}
	return p.Size - min(p.Size, uint64(totalPartSize(a.Parts))), nil
}

// choosePartChecksum returns the checksum to compute for a part. If the upload has a checksum
// algorithm, every part uses it. Otherwise the completed object gets a CRC64NVME checksum, and
// needCRC reports whether that CRC must be computed for the part in addition to the checksum that
// the client requested.
func choosePartChecksum(u *metapb.Upload, requested *Checksum) (_ *Checksum, needCRC bool, _ error) {
	none := u.ChecksumAlgorithm == metapb.Checksum_NONE
	switch {
	case none && requested == nil:
		return newChecksumRequest(metapb.Checksum_CRC64NVME), false, nil
	case none:
		return requested, requested.Algorithm != metapb.Checksum_CRC64NVME, nil
	case requested == nil:
		return newChecksumRequest(u.ChecksumAlgorithm), false, nil
	case requested.Algorithm != u.ChecksumAlgorithm:
		return nil, false, kind.New(kind.InvalidRequest, "Checksum Type mismatch occurred, expected checksum Type: %s, actual checksum Type: %s", lowercaseAlgorithm(u.ChecksumAlgorithm), lowercaseAlgorithm(requested.Algorithm))
	}
	return requested, false, nil
}

func newPartInfo(p *metapb.Part, sum []byte) PartInfo {
	i := PartInfo{Number: int(p.Number), ETag: p.Etag, Size: int64(p.Size), Modified: lastModifiedTime(p.ModifiedMs)}
	if sum != nil {
		i.Checksum = newChecksumValue(p.Checksum, sum)
	}
	return i
}

// CopyPart stores a part whose data is copied from another object.
func (e *Engine) CopyPart(ctx context.Context, r PartCopyRequest) (PartInfo, error) {
	src, err := e.openCopySource(ctx, r.Source, needBytes)
	if err != nil {
		return PartInfo{}, err
	}
	defer src.key.Zero()
	first, length := int64(0), src.Size
	if rg := r.Source.Range; rg != nil {
		if rg.First >= src.Size {
			return PartInfo{}, kind.New(kind.InvalidRequest, "The specified copy range is invalid for the source object size")
		}
		if rg.First < 0 || rg.Last < rg.First || rg.Last >= src.Size {
			return PartInfo{}, kind.WithDetails(kind.New(kind.InvalidArgument, "Range specified is not valid for source object of size: %d", src.Size),
				"ArgumentName", "x-amz-copy-source-range", "ArgumentValue", fmt.Sprintf("bytes=%d-%d", rg.First, rg.Last))
		}
		first, length = rg.First, rg.Last-rg.First+1
	}
	body := e.reader.newSourcePipe(ctx, src, first, length)
	defer body.Close()
	preview := func(p Preview) error {
		p.SourceVersionID = src.VersionID
		return r.OnPreview.report(p)
	}
	part, u, err := e.putPart(ctx, PartRequest{Bucket: r.Bucket, Key: r.Key, UploadID: r.UploadID, Number: r.Number,
		Body: body, Size: length, Customer: r.Customer}, preview)
	part.SourceVersionID = src.VersionID
	// If the upload has no checksum algorithm, AWS returns a checksum for uploaded parts but not
	// for copied parts.
	if u.GetChecksumAlgorithm() == metapb.Checksum_NONE {
		part.Checksum = nil
	}
	return part, err
}

// ListParts returns a page of an upload's parts. It includes their checksums if the upload was
// created with a checksum algorithm. For an SSE-C upload, checksums are included only if the
// request also supplies the key.
func (e *Engine) ListParts(ctx context.Context, r ListPartsRequest) (PartsPage, error) {
	t, u, _, err := e.lookupUpload(ctx, r.Bucket, r.Key, r.UploadID, false)
	if err != nil {
		return PartsPage{}, err
	}
	hasChecksums := u.ChecksumAlgorithm != metapb.Checksum_NONE
	var key *seal.ObjectKey
	if r.Customer != nil || hasChecksums && u.Envelope.GetMethod() != 0 {
		if key, err = e.unwrapUploadKey(ctx, u, r.Customer, t); err != nil {
			return PartsPage{}, err
		}
		defer key.Zero()
	}
	a, err := e.cfg.Metadata.Query(ctx, t.group, &metapb.Query{Bucket: t.bucket[:], Key: r.Key, Op: &metapb.Query_ListParts{
		ListParts: &metapb.ListParts{UploadId: u.UploadId, After: uint32(r.After), Limit: uint32(r.Limit)}}})
	if err != nil {
		return PartsPage{}, err
	}
	page := PartsPage{UploadInfo: newUploadInfo(r.Bucket, r.Key, u), More: a.Truncated}
	for _, p := range a.Parts {
		var sum []byte
		if hasChecksums {
			if sum, err = decodePartChecksum(p, key); err != nil {
				return PartsPage{}, err
			}
		}
		page.Parts = append(page.Parts, newPartInfo(p, sum))
	}
	return page, nil
}
