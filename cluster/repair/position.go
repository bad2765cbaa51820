package repair

import (
	"context"
	"encoding/json"

	"holdfast/meta/documents"
)

// The scrub and the sweep take days, so they write down how far they are, and go on there after a restart. The system group has
// these positions as JSON in the collection `repair`. Each has one writer. Without one, or with one that cannot be read, the walk starts over.
//
//	scrub-NODE   due_ms: when the next scrub begins. While one runs, share: its groups; group and after: the last data ID
//	             that is done; deep; and what it has met so far: failed, unread, undecided, objects. standing: what earlier ones left
//	sweep-DRIVE  data and index: the last shard that was asked about
const collection = "repair"

// load reads a position; the zero value if there is none.
func load[T any](ctx context.Context, m Metadata, name string) (at T, err error) {
	all, _, err := documents.List(ctx, m, collection, 0)
	for _, d := range all {
		var saved T
		if d.Name == name && json.Unmarshal(d.Value, &saved) == nil {
			return saved, nil
		}
	}
	return at, err
}

// save writes a position down. If that fails, a restart repeats some work.
func (r *Repairer) save(ctx context.Context, name string, at any) {
	if err := documents.Put(ctx, r.cfg.Metadata, collection, name, at); err != nil && ctx.Err() == nil {
		r.cfg.Logger.Debug("cannot save the position of a scrub or sweep", "name", name, "error", err)
	}
}
