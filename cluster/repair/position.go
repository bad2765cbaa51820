package repair

import (
	"context"
	"encoding/json"

	"holdfast/meta/documents"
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
//	             deep; and its results so far: failed, unread, undecided, objects
//	sweep-DRIVE  data and index: the last shard that was checked
const positionCollection = "repair"

// loadPosition returns the saved position with the given name, or the zero value if there is none.
func loadPosition[T any](ctx context.Context, m Metadata, name string) (position T, err error) {
	all, _, err := documents.List(ctx, m, positionCollection, 0)
	for _, d := range all {
		var saved T
		if d.Name == name && json.Unmarshal(d.Value, &saved) == nil {
			return saved, nil
		}
	}
	return position, err
}

// savePosition persists a position. Errors are only logged, since at worst some work is repeated
// after a restart.
func (r *Repairer) savePosition(ctx context.Context, name string, position any) {
	if err := documents.Put(ctx, r.cfg.Metadata, positionCollection, name, position); err != nil && ctx.Err() == nil {
		r.cfg.Logger.Debug("cannot save the position of a scrub or sweep", "name", name, "error", err)
	}
}
