package index

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"holdfast/node"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
)

const (
	// deletionWindow is the minimum number of recent deletions that a replay keeps in memory. Up to
	// twice as many are kept, which take about 10 MB. See "Copies and deletions" in the package comment.
	deletionWindow = 64 << 10
	// maxStaleCopies limits the number of stale copies whose deletion records a replay adds. Only the
	// copies that were in flight during a crash lack that record.
	maxStaleCopies = 4096
)

// replayState holds the extra state needed to apply ops during a replay.
type replayState struct {
	from  log.Pos // records up to this position were already applied
	start log.Pos // equal to from, unless this replay resumes an interrupted replay
	saved bool    // whether start is stored in Badger

	deleted, deletedEarlier map[node.Shard]log.Pos // two generations of recent deletions
	stale                   map[Deletion]struct{}  // the missing deletion records of stale copies
}

func (r *replayState) addDeletion(d Deletion) {
	delete(r.stale, d)
	if r.deleted == nil || len(r.deleted) >= deletionWindow {
		r.deleted, r.deletedEarlier = make(map[node.Shard]log.Pos), r.deleted
	}
	if r.deleted[d.Shard].Less(d.At) {
		r.deleted[d.Shard] = d.At
	}
}

// isDeleted reports whether a recent deletion covers e.
func (r *replayState) isDeleted(e *Entry) bool {
	return e.Origin.Less(r.deleted[e.Shard]) || e.Origin.Less(r.deletedEarlier[e.Shard])
}

// ReplayStatus describes the replay that must follow Open. It is a rebuild if it covers the entire
// log. It is resumed if it continues an interrupted replay, in which case the caller should also
// pass the last few segments before Applied to Replay.
func (idx *Index) ReplayStatus() (rebuild, resumed bool) {
	return idx.replaying.start.IsZero(), idx.replaying.saved
}

// Replay applies the next log record during startup. Records that were already applied only refill
// the window of recent deletions.
func (idx *Index) Replay(op Op) error {
	r := idx.replaying
	if !r.from.Less(op.Pos) {
		for _, d := range op.Deleted {
			r.addDeletion(d)
		}
		return nil
	}
	if !r.saved {
		start := make([]byte, posLen)
		putPos(start, r.start)
		if err := idx.setKey([]byte(replayKey), start); err != nil {
			return fmt.Errorf("index: start the replay: %w", err)
		}
		r.saved = true
	}
	idx.pending = append(idx.pending, op)
	if len(idx.pending) < maxTxnOps {
		return nil
	}
	return idx.applyPending()
}

// Checkpoint starts writing the result of the replay so far to Badger's tables, so that the replay
// resumes from there after a crash.
func (idx *Index) Checkpoint() error {
	if err := idx.applyPending(); err != nil {
		return err
	}
	return idx.cfg.DB.FillMemtable()
}

// isValidCopy reports whether to apply a record that garbage collection has copied. The existing
// argument is the shard's current entry, or nil. See "Copies and deletions" in the package comment.
func (idx *Index) isValidCopy(copied, existing *Entry) bool {
	r := idx.replaying
	if r == nil || !r.start.Less(copied.Origin) {
		return existing != nil && existing.Origin == copied.Origin
	}
	return !r.isDeleted(copied) && (existing == nil || !copied.Origin.Less(existing.Origin))
}

// Clear deletes the index from db, so that the next Open rebuilds it, and reports whether it deleted
// any key. The index must not be open, and is invalid until all of the deletions are durable.
func Clear(ctx context.Context, db *kv.DB) (cleared bool, err error) {
	snapshot := db.Begin(false)
	defer snapshot.Discard()
	it := snapshot.Iterate([]byte(keyPrefix))
	defer it.Close()
	for it.Seek([]byte(keyPrefix)); it.Valid() && err == nil; cleared = true {
		txn := db.Begin(true)
		for n := min(maxTxnKeys, db.Badger().MaxBatchCount()/2); n > 0 && it.Valid() && err == nil; n-- {
			err = txn.Delete(slices.Clone(it.Item().Key()))
			it.Next()
		}
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = txn.Commit()
		}
		txn.Discard()
	}
	if err = cmp.Or(err, snapshot.Err()); err != nil {
		return cleared, fmt.Errorf("index: clear: %w", err)
	}
	return cleared, nil
}
