package replicator

import (
	"time"

	"holdfast/exchange/client"
	"holdfast/object"
)

// maxFutureWait is the longest that a version with a future timestamp may wait in its outbox. The
// wait is limited because outboxes are delivered in order, so a waiting version delays all later
// versions of its bucket.
const maxFutureWait = time.Hour

// failIfFarFuture returns a permanent error if the destination rejected a version because of its
// future timestamp, and that timestamp is more than maxFutureWait away. Otherwise it returns err
// unchanged.
func failIfFarFuture(err error, info *object.Info) error {
	date := info.ExactModified
	if info.Changed.After(date) {
		date = info.Changed
	}
	if !client.IsCode(err, "InvalidBucketState") || time.Until(date) <= maxFutureWait {
		return err
	}
	return &permanentError{"SrcObjectNotEligible", "the version or its latest change is dated in the future: " + date.Format(time.RFC3339)}
}
