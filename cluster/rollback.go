package cluster

import (
	"context"
	"time"

	"holdfast/meta/documents"
)

// RollbackGracePeriod is how long after a rollback no orphan shards are deleted and no lifecycle
// rules are applied. It gives the operator time to rescue newer objects, and to repeat the changes
// to rules and object locks that were lost.
const RollbackGracePeriod = 7 * 24 * time.Hour

// rollbackCollection holds one document with the time of the last rollback.
const rollbackCollection = "rollback"

// RecordRollback records that metadata groups are being reset to an earlier state. It does nothing if
// a rollback has been recorded at or after the index unlessSince of the system group.
func RecordRollback(ctx context.Context, m documents.Group, now time.Time, unlessSince uint64) error {
	docs, _, err := documents.List(ctx, m, rollbackCollection, 0)
	if err != nil || len(docs) > 0 && docs[0].Revision >= unlessSince {
		return err
	}
	return documents.Put(ctx, m, rollbackCollection, "last", now)
}

// LastRollback returns the time of the last rollback, or the zero time if there has been none.
func LastRollback(ctx context.Context, m documents.Querier) (at time.Time, err error) {
	all, err := documents.Read[time.Time](ctx, m, rollbackCollection)
	if err == nil && len(all) > 0 {
		at = all[0]
	}
	return at, err
}

// InRollbackGracePeriod reports whether the last rollback was less than RollbackGracePeriod ago.
func InRollbackGracePeriod(ctx context.Context, m documents.Querier, now time.Time) (bool, error) {
	at, err := LastRollback(ctx, m)
	return !at.IsZero() && now.Sub(at) < RollbackGracePeriod, err
}
