package object

import (
	"bytes"
	"context"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// ReplicationInitiator is the Initiator of the uploads that are created to receive multipart
// objects from other clusters. These uploads survive a broken connection, so no part has to be sent
// twice.
const ReplicationInitiator = "replication"

// uploadLookupPageSize is the number of uploads fetched per query. Each record can be as large as
// 32 KiB, and the response must fit in a 4 MiB message.
const uploadLookupPageSize = 100

// acceptReplicaParts stores the parts included in r and creates the version once all parts have
// arrived. It returns the number of the first missing part, or 0 if none is missing.
func (e *Engine) acceptReplicaParts(ctx context.Context, t target, r *Replica) (missingPart int, err error) {
	u, parts, done, err := e.openReplicaUpload(ctx, t, &r.Adoption, len(r.Parts) > 0)
	switch {
	case done || err != nil:
		return 0, err
	case u == nil:
		return 1, nil
	}
	for i, p := range parts {
		if int(p.Number) != i+1 {
			parts = parts[:i]
			break
		}
	}
	if next := len(parts) + 1; next <= r.Count && next != r.First {
		return next, nil // r does not start with the next missing part
	}
	key, err := e.unwrapUploadKey(ctx, u, nil, t)
	if err != nil {
		return 0, err
	}
	defer key.Zero()
	for i := range r.Parts {
		p, _, err := e.adoptPart(ctx, t, &r.Parts[i], u, key)
		if err != nil {
			return 0, err
		}
		parts = append(parts, p)
	}
	if len(parts) < r.Count {
		return len(parts) + 1, nil
	}
	return e.completeReplicaUpload(ctx, t, &r.Adoption, u, parts, key)
}

// openReplicaUpload returns the upload that is receiving a version, along with its parts. If there
// is no such upload, it creates one if create is set, and returns nil otherwise. The done result
// reports whether a concurrent request completed the version after the caller last checked.
func (e *Engine) openReplicaUpload(ctx context.Context, t target, a *Adoption, create bool) (u *metapb.Upload, parts []*metapb.Part, done bool, err error) {
	uploadID, err := e.findReplicaUpload(ctx, t, a.ID)
	if err == nil && uploadID == "" && create {
		var key *seal.ObjectKey
		_, key, err = e.createAdoptionUpload(ctx, t, a, ReplicationInitiator)
		key.Zero()
		if err == nil {
			uploadID, err = e.findReplicaUpload(ctx, t, a.ID)
		}
	}
	if uploadID == "" || err != nil {
		return nil, nil, false, err
	}
	switch existing, err := e.queryVersion(ctx, t, a.ID.String(), &metapb.GetVersion{WithoutParts: true}); {
	case existing != nil:
		return nil, nil, true, e.AbortUpload(ctx, a.Bucket, a.Key, uploadID)
	case !kind.Is(err, kind.NoSuchVersion):
		return nil, nil, false, err
	}
	_, u, parts, err = e.lookupUpload(ctx, a.Bucket, a.Key, uploadID, true)
	return u, parts, false, err
}

// completeReplicaUpload creates the version from the parts of u. If any part differs from the
// source, it aborts the upload and returns 1, so that the sender resends all parts.
func (e *Engine) completeReplicaUpload(ctx context.Context, t target, a *Adoption, u *metapb.Upload, parts []*metapb.Part, key *seal.ObjectKey) (missingPart int, err error) {
	condition := a.configureOrdering(&t)
	err = e.completeAdoptionUpload(ctx, t, a, u, parts, key, condition)
	if kind.Is(err, kind.BadDigest) || kind.Is(err, kind.IncompleteBody) {
		return 1, e.abortReplicaUpload(ctx, t, u)
	}
	return 0, err
}

func (e *Engine) abortReplicaUpload(ctx context.Context, t target, u *metapb.Upload) error {
	return e.AbortUpload(ctx, t.bucketName, t.key, id.Upload(u.UploadId).String())
}

// findReplicaUpload returns the ID of the upload that is receiving the given version, or "" if
// there is none. If concurrent requests created several uploads, it keeps the first and aborts the
// rest.
//
// It also aborts uploads created by release 0.2.0, which used the version ID as the upload ID. Such
// an upload may share its ID with an earlier upload that is still being cleaned up, and the cleanup
// would delete the new parts.
func (e *Engine) findReplicaUpload(ctx context.Context, t target, version id.Version) (uploadID string, err error) {
	for q := (&metapb.ListUploads{Prefix: t.key, Limit: uploadLookupPageSize}); ; {
		a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_ListUploads{ListUploads: q}})
		if err != nil {
			return "", err
		}
		for _, entry := range a.Entries {
			if entry.Key != t.key { // longer keys with the same prefix sort after t.key, so the search is over
				return uploadID, nil
			}
			u := entry.Upload
			if q.KeyAfter, q.UploadAfter = entry.Key, u.UploadId; u.Initiator != ReplicationInitiator || !bytes.Equal(u.VersionId, version[:]) {
				continue
			}
			candidate := id.Upload(u.UploadId).String()
			if uploadID == "" && !bytes.Equal(u.UploadId, u.VersionId) {
				uploadID = candidate
			} else if err := e.AbortUpload(ctx, t.bucketName, t.key, candidate); err != nil && !kind.Is(err, kind.NoSuchUpload) {
				return "", err
			}
		}
		if !a.Truncated {
			return uploadID, nil
		}
	}
}
