package repair

import (
	"holdfast/cluster/jobs"
)

// The scrub and the sweep take days, so they save their positions and resume after a restart. (The
// sweep is the scan that deletes unreferenced shards.) The positions are JSON documents in the
// system group's `repair` collection, and each document has a single writer. If a position is
// missing or unreadable, the scan starts over.
//
//	scrub-NODE   due_ms: start of the next scrub. standing: unresolved findings of earlier scrubs.
//	             During a scrub, share: its groups; group and after: the last completed data ID;
//	             records: the number of data IDs completed in that group;
//	             began; requested: the time of an operator's request; passing: the drives are being read;
//	             deep; and its results so far: failed, unread, undecided, unrecoverable, objects
//	sweep-DRIVE  data and index: the last shard that was checked
//	scan-GROUP   the scan of package rebalance. surveyed and worked: the last data ID of an unfinished
//	             survey and pass; lost: the drives that were lost when the survey began
const positionCollection = "repair"

// newPosition returns the store for the position with the given name.
func newPosition[T any](m Metadata, name string) *jobs.Position[T] {
	return &jobs.Position[T]{Metadata: m, Collection: positionCollection, Name: name}
}
