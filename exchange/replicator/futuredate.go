package replicator

import (
	"time"

	"holdfast/exchange/client"
	"holdfast/object"
)

// maxFutureWait is how far in the future a version may be dated and still wait in its outbox.
// Outboxes are delivered in order, so a waiting version delays the later versions of its bucket.
const maxFutureWait = time.Hour

// failIfFarFuture converts the error with which a destination defers a future-dated version into a
// permanent failure, if the version would wait longer than maxFutureWait. It returns other errors
// unchanged.
func failIfFarFuture(err error, i *object.Info) error {
	date := i.ExactModified
	if i.Changed.After(date) {
		date = i.Changed
	}
	if !client.IsCode(err, "InvalidBucketState") || time.Until(date) <= maxFutureWait {
		return err
	}
	return &permanentError{"SrcObjectNotEligible", "the version or its latest change is dated in the future: " + date.Format(time.RFC3339)}
}
