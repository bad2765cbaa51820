package object

import (
	"holdfast/internal/kind"
	"holdfast/meta/client"
)

// definitelyFailed reports whether err proves that a commit was not applied, in which case its
// shards can be deleted. After any other error the outcome is unknown and the shards must be kept.
// It is safe to omit an error kind from this function, because unreferenced shards are eventually
// deleted in the background.
func definitelyFailed(err error) bool {
	switch kind.Of(err) {
	case kind.Full: // returned before the command is proposed
		return true
	case // The state machine rejected the command without changing any state.
		kind.Conflict, kind.NoSuchBucket, kind.BucketExists, kind.BucketOwnedByYou,
		kind.BucketNotEmpty, kind.InvalidBucketName, kind.NoSuchKey, kind.NoSuchVersion,
		kind.NoSuchUpload, kind.KeyTooLong, kind.InvalidArgument, kind.InvalidRequest,
		kind.PreconditionFailed, kind.InvalidPart, kind.InvalidPartOrder, kind.EntityTooSmall,
		kind.EntityTooLarge, kind.AccessDenied, kind.MetadataTooLarge, kind.InvalidPartNumber,
		kind.TooManyBuckets, kind.MethodNotAllowed, kind.NoSuchKeyCondition,
		kind.InvalidBucketState, kind.QuotaExceeded:
		return true
	}
	return false
}

// ErrMetadataFull is returned for a write to a metadata group whose drives are full.
var ErrMetadataFull = client.ErrFull
