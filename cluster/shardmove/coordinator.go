package shardmove

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// DriveResolver looks up drives by ID.
type DriveResolver interface {
	Drive(d id.Drive) (node.Drive, bool)
}

// Coordinator keeps data records and drives consistent while shards are moved and deleted.
//
// A shard is deleted after a query shows that its record references another drive. Between the
// query and the deletion, a concurrent move can copy the shard back and then update the record. The
// shard would then be lost without being noticed. To detect this race, Delete queries the group
// again after deleting, and SwapIn checks the drive after updating the record. Whichever call
// finishes last queues the shard for repair.
type Coordinator struct {
	Metadata  Metadata
	Drives    DriveResolver
	HungCalls *HungCalls
	Now       func() time.Time
	Logger    *slog.Logger
}

const (
	// recheckTimeout is the timeout for the checks that follow a deletion or a swap.
	recheckTimeout = 10 * time.Second
	// maxResponseAge is how long a group's response can be relied on when deleting a shard. If the
	// response is older, the process may have been paused, and the record may reference the shard
	// again.
	maxResponseAge = 10 * time.Second
)

// QueueRepair adds data IDs to the repair queue of a group, so that their shards are checked and
// rebuilt if missing.
func (c Coordinator) QueueRepair(ctx context.Context, group uint32, ids [][]byte) error {
	return c.queue(ctx, group, ids, true)
}

// QueueRebuild is like QueueRepair for data that only lacks a drive. The entries have no mark, and do
// not replace existing ones. It requires the protocol level release.UnmarkedRepairs.
func (c Coordinator) QueueRebuild(ctx context.Context, group uint32, ids [][]byte) error {
	return c.queue(ctx, group, ids, false)
}

func (c Coordinator) queue(ctx context.Context, group uint32, ids [][]byte, marked bool) error {
	for page := range slices.Chunk(ids, PageSize) {
		op := &metapb.QueueRepair{DataIds: page, Numbered: marked, IfAbsent: !marked}
		cmd := &metapb.Command{NowMs: c.Now().UnixMilli(), Op: &metapb.Command_QueueRepair{QueueRepair: op}}
		if !marked {
			cmd.Needs = uint32(release.UnmarkedRepairs)
		}
		if _, err := c.Metadata.Apply(ctx, group, cmd); err != nil {
			return err
		}
	}
	return nil
}

// Stat returns the spec of a shard on drive d. It does not block on a hung drive.
func (c Coordinator) Stat(ctx context.Context, d id.Drive, s node.Shard) (node.Spec, error) {
	drive, ok := c.Drives.Drive(d)
	if !ok {
		return node.Spec{}, kind.New(kind.Unavailable, "shardmove: drive %s is unreachable", d)
	}
	var have node.Spec
	err := c.HungCalls.Call(ctx, d, TransferTimeout(0), func(ctx context.Context) (err error) {
		have, err = drive.Stat(ctx, s)
		return err
	})
	if err != nil {
		return node.Spec{}, err // do not return the result variable, because the abandoned call may still write to it
	}
	return have, nil
}

// Delete deletes the given shards from their drives. queriedAt is the time of the query that showed
// the shards to be unreferenced.
func (c Coordinator) Delete(ctx context.Context, group uint32, queriedAt time.Time, shards map[id.Drive][]node.Shard) error {
	if c.Now().Sub(queriedAt) > maxResponseAge {
		return kind.New(kind.Timeout, "shardmove: stale response from group %d; not deleting shards", group)
	}
	err := c.HungCalls.DeleteShards(ctx, c.Drives, shards)
	for on, deleted := range shards {
		err = errors.Join(err, c.recheckDeleted(ctx, group, on, deleted))
	}
	return err
}

// recheckDeleted looks up the records of shards that were just deleted from a drive. If a record
// now references one of the deleted shards, its data is queued for repair.
func (c Coordinator) recheckDeleted(ctx context.Context, group uint32, drive id.Drive, deleted []node.Shard) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recheckTimeout) // must run even during shutdown
	defer cancel()
	records, err := LookupRecords(ctx, c.Metadata, group, deleted)
	if err != nil {
		return err
	}
	var missing [][]byte
	for i, s := range deleted {
		if References(records[i], s, drive) {
			data := s.Data.Base()
			missing = append(missing, data[:])
		}
	}
	if len(missing) > 0 {
		c.Logger.Warn("shards were deleted during a move; rebuilding them", "group", group, "drive", drive, "shards", len(missing))
	}
	return c.QueueRepair(ctx, group, missing)
}

// References reports whether the data record rec places shard s on the given drive.
func References(rec *metapb.DataRecord, s node.Shard, drive id.Drive) bool {
	p := rec.GetPlacement()
	return IsSameGeneration(rec, s) && int(s.Index) < len(p.Drives) && string(p.Drives[s.Index]) == string(drive[:])
}

// SwapIn updates a data record to reference shards that were copied or rebuilt. If the data has
// been deleted in the meantime, SwapIn deletes the new shards. If the record has merely changed,
// the new shards are left to the orphan sweep. Another node may be performing the same move, and
// may be about to reference them.
//
// If swapped is true, the record was definitely updated, even if err is not nil.
func (c Coordinator) SwapIn(ctx context.Context, ref fanout.Ref, moves []Move) (swapped bool, err error) {
	created := map[id.Drive][]node.Shard{}
	for _, mv := range moves {
		created[mv.To] = []node.Shard{ref.Layout.Shard(ref.Data, mv.Index)}
	}
	switch err = Swap(ctx, c.Metadata, c.Now().UnixMilli(), ref, moves); {
	case err == nil:
		return true, c.recheckSwapped(ctx, ref.Data, created)
	case kind.Is(err, kind.NotFound):
		return false, errors.Join(err, c.HungCalls.DeleteShards(ctx, c.Drives, created))
	case !kind.Is(err, kind.Conflict): // the swap may have been applied
		err = errors.Join(err, c.recheckSwapped(ctx, ref.Data, created))
	}
	return false, fmt.Errorf("shardmove: swap shards of %s: %w", ref.Data, err)
}

// recheckSwapped checks that the shards that were just added to a record still exist. There is one
// shard per drive, and unreachable drives are skipped. If a check fails, the data is queued for
// repair.
func (c Coordinator) recheckSwapped(ctx context.Context, data id.Data, created map[id.Drive][]node.Shard) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recheckTimeout)
	defer cancel()
	for on, shards := range created {
		if _, ok := c.Drives.Drive(on); !ok {
			continue
		}
		if _, err := c.Stat(ctx, on, shards[0]); err != nil {
			return c.QueueRepair(ctx, data.Group(), [][]byte{data[:]})
		}
	}
	return nil
}
