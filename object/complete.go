package object

import (
	"context"
	"crypto/md5" //nolint:gosec // the ETag of a multipart object is made of MD5s by definition
	"encoding/hex"
	"fmt"
	"io"
	"strconv"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// CompleteUpload assembles the listed parts into an object. The state machine checks each part's
// ETag and stream ID again, so a part that is replaced concurrently cannot end up in the object.
func (e *Engine) CompleteUpload(ctx context.Context, r CompleteRequest) (PutResult, error) {
	return retryConflicts(func() (PutResult, error) {
		res, err := e.tryCompleteUpload(ctx, r)
		// Report the final result, because an earlier request may have completed the upload while
		// the bucket had a different versioning state.
		if err == nil {
			err = r.OnPreview.report(Preview{VersionID: res.VersionID, SSE: res.SSE})
		}
		return res, err
	})
}

func (e *Engine) tryCompleteUpload(ctx context.Context, r CompleteRequest) (PutResult, error) {
	if len(r.Parts) > MaxParts {
		return PutResult{}, kind.New(kind.InvalidPart, "An upload must be completed with 1 to %d parts", MaxParts)
	}
	t, u, parts, err := e.lookupClientUpload(ctx, r.Bucket, r.Key, r.UploadID, true)
	if kind.Is(err, kind.NoSuchUpload) {
		return e.replayCompletion(ctx, t, r)
	}
	if err != nil {
		return PutResult{}, err
	}
	if len(r.Parts) == 0 {
		return PutResult{}, kind.New(kind.InvalidRequest, "You must specify at least one part")
	}
	if err := checkChecksumType(u, r.ChecksumType); err != nil {
		return PutResult{}, err
	}
	chosen, err := selectParts(parts, r.Parts)
	if err != nil {
		return PutResult{}, err
	}
	preview := func(t target) error {
		return r.OnPreview.report(Preview{VersionID: formatNewVersionID(u.VersionId, t.versioning), SSE: sseFromEnvelope(u.Envelope)})
	}
	if err := preview(t); err != nil {
		return PutResult{}, err
	}
	key, err := e.keyForCompletion(ctx, t, u, chosen, &r)
	if err != nil {
		return PutResult{}, err
	}
	defer key.Zero()
	complete := &metapb.CompleteUpload{
		UploadId: u.UploadId, VersionId: u.VersionId, MinPartSize: MinPartSize, Condition: r.Condition.toProto(), Parts: toCompleteParts(chosen),
	}
	complete.ExpectSize = 1 + totalPartSize(chosen)
	if r.ExpectSize != nil {
		complete.ExpectSize = 1 + *r.ExpectSize
	}
	if complete.Etag, err = multipartETag(chosen, !hasMD5ETag(u.Envelope), e.cfg.Rand); err != nil {
		return PutResult{}, err
	}
	var sum []byte
	if complete.Checksum, sum, err = e.computeUploadChecksum(u, chosen, &r, key); err != nil {
		return PutResult{}, err
	}
	t.admission = keyAdmission{key: r.Customer, upload: u}
	if t, err = e.refreshTarget(ctx, t, r.Events); err != nil {
		return PutResult{}, err
	}
	if err := preview(t); err != nil {
		return PutResult{}, err
	}
	complete.Versioning, complete.Order, complete.Replication = t.versioning, t.order, initialReplicationStatus(t.events)
	cmd := e.newCommand(t)
	cmd.Op = &metapb.Command_CompleteUpload{CompleteUpload: complete}
	res, err := e.commit(ctx, t, cmd)
	if err != nil {
		return PutResult{}, err
	}
	out := PutResult{SSE: sseFromEnvelope(u.Envelope), ETag: res.Manifest.GetEtag(), Modified: lastModifiedTime(res.Manifest.GetModifiedMs()), Size: int64(res.Manifest.GetSize()), Tags: res.Manifest.GetTags(),
		VersionID: formatCommittedVersionID(res.Manifest)}
	if sum != nil {
		out.Checksum = newChecksumValue(complete.Checksum, sum)
	}
	return out, nil
}

// selectParts returns the uploaded parts that the client listed, after checking their order, ETags
// and sizes.
func selectParts(uploaded []*metapb.Part, requested []CompletePart) ([]*metapb.Part, error) {
	byNumber := make(map[int]*metapb.Part, len(uploaded))
	for _, p := range uploaded {
		byNumber[int(p.Number)] = p
	}
	for i := 1; i < len(requested); i++ {
		if requested[i].Number <= requested[i-1].Number {
			return nil, kind.New(kind.InvalidPartOrder, "The list of parts was not in ascending order. Parts must be ordered by part number.")
		}
	}
	out := make([]*metapb.Part, len(requested))
	for i, n := range requested {
		p := byNumber[n.Number]
		if p == nil || p.Etag != n.ETag {
			return nil, errInvalidPart(&n)
		}
		if i < len(requested)-1 && p.Size < MinPartSize {
			return nil, kind.WithDetails(kind.New(kind.EntityTooSmall, "Your proposed upload is smaller than the minimum allowed size"),
				"ETag", p.Etag, "PartNumber", strconv.Itoa(n.Number), "MinSizeAllowed", strconv.Itoa(MinPartSize), "ProposedSize", strconv.FormatUint(p.Size, 10))
		}
		out[i] = p
	}
	return out, nil
}

// errInvalidPart returns an InvalidPart error with the part number and ETag that the client sent.
func errInvalidPart(part *CompletePart) error {
	err := kind.New(kind.InvalidPart, "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.")
	return kind.WithDetails(err, "PartNumber", strconv.Itoa(part.Number), "ETag", part.ETag)
}

func totalPartSize(parts []*metapb.Part) (size int64) {
	for _, p := range parts {
		size += int64(p.Size)
	}
	return size
}

func toCompleteParts(parts []*metapb.Part) []*metapb.CompletePart {
	out := make([]*metapb.CompletePart, len(parts))
	for i, p := range parts {
		out[i] = &metapb.CompletePart{Number: p.Number, Etag: p.Etag, StreamId: p.StreamId}
	}
	return out
}

// multipartETag returns the ETag of a multipart object. This is the MD5 of the parts' MD5s, or a
// random value if sealed is true. The ETag ends with the number of parts, as clients expect.
func multipartETag(parts []*metapb.Part, sealed bool, rand io.Reader) (string, error) {
	if sealed {
		etag, err := randomETag(rand)
		return fmt.Sprintf("%s-%d", etag, len(parts)), err
	}
	h := md5.New() //nolint:gosec // see above
	for _, p := range parts {
		sum, err := hex.DecodeString(p.Etag)
		if err != nil {
			return "", kind.Wrap(kind.Corrupt, err, "invalid ETag in part %d", p.Number)
		}
		h.Write(sum)
	}
	return fmt.Sprintf("%x-%d", h.Sum(nil), len(parts)), nil
}
