package object

import "holdfast/internal/kind"

// definitelyFailed reports whether err proves that a commit was not applied, so that its shards can
// be deleted. After any other error the outcome is unknown and the shards must stay: if no record
// references them, the orphan sweep deletes them. A kind that is not listed here is therefore safe.
func definitelyFailed(err error) bool {
	switch kind.Of(err) {
	case kind.Full: // returned before the command is proposed
		return true
	case // the state machine rejected the command, which changes nothing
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
