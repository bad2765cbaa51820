package object

import (
	"context"
	"crypto/sha256"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// uploadCheckLen is the number of bytes at the end of an upload ID that hold its checksum. The ID
// keeps 48 random bits after the start time in microseconds.
const uploadCheckLen = 3

// bindUploadID replaces the end of u with a checksum of the rest of u, the bucket ID and the key.
// The checksum distinguishes an aborted upload from one that never existed, without a stored
// record. It is not a secret: a forged ID only changes the status of an abort that has no effect.
func bindUploadID(u id.Upload, t target) id.Upload {
	const start = id.Size - uploadCheckLen
	sum := sha256.Sum256(slices.Concat(u[:start], t.bucket[:], []byte(t.key)))
	copy(u[start:], sum[:])
	return u
}

// AbortUpload deletes an upload and its parts. It succeeds if the upload was already aborted, so
// that a client can retry after a lost response. It returns NoSuchUpload if the upload never
// existed, or if it was completed and the resulting version still exists.
func (e *Engine) AbortUpload(ctx context.Context, bucket, key, uploadID string) error {
	t, u, _, err := e.lookupUpload(ctx, bucket, key, uploadID, false)
	if err == nil {
		cmd := e.newCommand(t)
		cmd.Op = &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: u.UploadId}}
		_, err = e.commit(ctx, t, cmd)
	}
	if kind.Is(err, kind.NoSuchUpload) {
		return e.replayAbort(ctx, t, uploadID)
	}
	return err
}

// replayAbort returns the result of AbortUpload for an upload that has no record.
func (e *Engine) replayAbort(ctx context.Context, t target, uploadID string) error {
	upload, err := id.Parse[id.Upload](uploadID)
	if err != nil || upload != bindUploadID(upload, t) {
		return errNoSuchUpload()
	}
	q := &metapb.GetVersion{VersionId: upload[:], WithoutParts: true}
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: q}})
	switch {
	case kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion):
		return nil
	case err == nil && a.Manifest != nil:
		return errNoSuchUpload()
	}
	return err
}
