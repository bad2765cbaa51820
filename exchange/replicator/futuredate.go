package replicator

import (
	"time"

	"holdfast/exchange/client"
	"holdfast/object"
)

// maxFutureWait is how long a version with a future timestamp may wait in its outbox. The limit is
// needed because events are delivered in order, so a waiting version delays all later versions in
// the same bucket.
const maxFutureWait = time.Hour

// classifyFutureDateError handles a version that the destination rejected for having a future
// timestamp. If the timestamp is more than maxFutureWait away, it returns a permanent error. In all
// other cases it returns err unchanged.
func classifyFutureDateError(err error, info *object.Info) error {
	date := info.ExactModified
	if info.Changed.After(date) {
		date = info.Changed
	}
	if rotated := time.UnixMilli(info.RewrappedMs); info.Sealed && rotated.After(date) {
		date = rotated
	}
	if !client.IsCode(err, "InvalidBucketState") || time.Until(date) <= maxFutureWait {
		return err
	}
	return &permanentError{"SrcObjectNotEligible", "the version or its latest change is dated in the future: " + date.Format(time.RFC3339)}
}
