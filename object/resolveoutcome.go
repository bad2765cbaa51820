package object

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// resolveOutcomeTimeout limits the time spent determining the outcome of a command. It is slightly
// longer than a leader election.
const resolveOutcomeTimeout = 5 * time.Second

// resolveOutcome tries to determine whether a command was applied when its response has been lost.
// It returns a result if the command's change is visible, or if the command is idempotent and a
// retry succeeds. Otherwise it returns the original error. Not finding the change proves nothing,
// because the command may still be in flight or the change may have been overwritten.
func (e *Engine) resolveOutcome(ctx context.Context, t target, cmd *metapb.Command, err error) (*metapb.Result, error) {
	var u *replica.UnknownOutcomeError
	if !errors.As(err, &u) || ctx.Err() != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, resolveOutcomeTimeout)
	defer cancel()
	switch op := cmd.Op.(type) {
	case *metapb.Command_PutVersion:
		q := &metapb.GetVersion{VersionId: op.PutVersion.Manifest.VersionId, WithoutParts: true}
		a, queryErr := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: q}})
		if queryErr == nil && a.Manifest != nil && (a.Manifest.Origin == nil || !op.PutVersion.Fill) {
			return &metapb.Result{Manifest: a.Manifest}, nil
		}
	case *metapb.Command_PutPart:
		p := op.PutPart.Part
		q := &metapb.GetUpload{UploadId: op.PutPart.UploadId, PartNumbers: []uint32{p.Number}}
		a, queryErr := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetUpload{GetUpload: q}})
		if queryErr == nil && len(a.Parts) == 1 && bytes.Equal(a.Parts[0].StreamId, p.StreamId) {
			return &metapb.Result{}, nil
		}
	case *metapb.Command_AbortUpload:
		return e.cfg.Metadata.Apply(ctx, t.group, cmd) // NoSuchUpload is also a definite result
	case *metapb.Command_CreateUpload, *metapb.Command_CompleteUpload:
		// These commands are safe to retry. An upload can be completed only once, and no client
		// knows the ID of a new upload until CreateUpload returns. If the retry is rejected, the
		// outcome of the first attempt is still unknown.
		if res, retryErr := e.cfg.Metadata.Apply(ctx, t.group, cmd); retryErr == nil {
			return res, nil
		}
	}
	return nil, err
}

// queryKey sends q to the group that owns the key of t.
func (e *Engine) queryKey(ctx context.Context, t target, q *metapb.Query) (*metapb.Answer, error) {
	q.Bucket, q.Key = t.bucket[:], t.key
	return e.cfg.Metadata.Query(ctx, t.group, q)
}

// replayCompletion returns the result for a repeated CompleteUpload request. The upload no longer
// exists, so the result comes from the completed version. That version must have the same ID as the
// upload and consist of the requested parts.
func (e *Engine) replayCompletion(ctx context.Context, t target, r CompleteRequest) (PutResult, error) {
	m, err := e.lookupCompletedUpload(ctx, t, r.UploadID)
	if err != nil {
		return PutResult{}, err
	}
	same := func(p *metapb.Part, named CompletePart) bool {
		return int(p.Number) == named.Number && p.Etag == named.ETag
	}
	if !slices.EqualFunc(m.Parts, r.Parts, same) {
		return PutResult{}, errNoSuchUpload()
	}
	var key *seal.ObjectKey
	if r.Customer != nil || m.Envelope.GetMethod() != 0 && m.Checksum != nil {
		if key, err = e.unwrapUploadKey(ctx, &metapb.Upload{Envelope: m.Envelope, VersionId: m.VersionId}, r.Customer, t); err != nil {
			return PutResult{}, err
		}
		defer key.Zero()
	}
	sum, err := decodeObjectChecksum(m.Checksum, key)
	if err != nil {
		return PutResult{}, err
	}
	out := newPutResult(m, sum)
	out.VersionID = formatCommittedVersionID(m)
	return out, nil
}

// lookupCompletedUpload returns the version that an upload became, or kind.NoSuchUpload.
func (e *Engine) lookupCompletedUpload(ctx context.Context, t target, uploadID string) (*metapb.Manifest, error) {
	upload, err := id.Parse[id.Upload](uploadID)
	if err != nil {
		return nil, errNoSuchUpload()
	}
	// Placements are not needed, so limit the lookup to the first part.
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{VersionId: upload[:], PlaceTo: 1}}})
	if kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) || err == nil && !a.Manifest.GetMultipart() {
		return nil, errNoSuchUpload()
	}
	if err != nil {
		return nil, err
	}
	return a.Manifest, nil
}
