package repair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// After the metadata has been recovered from an older copy, a data record can reference shards that
// have since been moved or re-encoded. A scrub finds such records, and the worker relinks them to
// the shards that exist.

const (
	// rollbackPollInterval is how often a node checks the recoveries that other nodes have stored.
	// It checks its own replicas every pollInterval. While a recovery is pending, more are likely
	// to follow, so the shorter interval applies to both.
	rollbackPollInterval = time.Minute
	// maxLostGenerations is the number of generations after the last reserved one that are searched.
	// Each attempt to re-encode the data uses one. maxSearchedGenerations limits the whole search.
	maxLostGenerations, maxSearchedGenerations = 8, 64
	// maxReservationsPerCommand is the limit of fsm for one ReserveGenerations command.
	maxReservationsPerCommand = 1000
)

// newRollbackCheck returns a step that stores and reads the cluster's recoveries, and starts a
// scrub if they have changed.
func (r *Repairer) newRollbackCheck() func(context.Context) error {
	var handled string
	var nextPoll time.Time
	return func(ctx context.Context) error {
		local := cluster.FindRecoveries(r.cfg.Groups.Status(ctx))
		if local.Code() == handled && time.Now().Before(nextPoll) {
			return nil
		}
		all, err := cluster.SyncRecoveries(ctx, r.cfg.Metadata, local)
		if r.cfg.OnRecoveries != nil && (err == nil || len(all) > 0) {
			r.cfg.OnRecoveries(all.Code())
		}
		if err == nil {
			err = r.scrubAfterRecovery(ctx, all)
		}
		if err != nil {
			return fmt.Errorf("repair: check for recoveries of the metadata: %w", err)
		}
		if len(all.Pending()) == 0 {
			handled, nextPoll = local.Code(), time.Now().Add(rollbackPollInterval)
		}
		return nil
	}
}

// scrubAfterRecovery starts one scrub on this node after each change of the cluster's recoveries, once
// all groups respond.
func (r *Repairer) scrubAfterRecovery(ctx context.Context, all cluster.Recoveries) error {
	if len(all) == 0 {
		return nil
	}
	r.rolledBack.Store(true)
	position := newPosition[string](r.cfg.Metadata, "rollback-"+r.scrubber.positionName())
	if handled, err := position.Load(ctx); err != nil || handled == all.Code() {
		return err
	}
	for g := range r.cfg.Metadata.Groups() {
		if err := r.ackGarbage(ctx, g+1, nil); err != nil {
			return err
		}
	}
	r.cfg.Logger.Warn("starting a scrub after a recovery of the metadata; see `holdfast admin status`")
	r.Scrub(false)
	position.Save(ctx, all.Code())
	return nil
}

// relink searches all drives for the shards of data that cannot be read from the drives in its
// record. If it finds enough shards, it updates the record. It returns the current reference.
func (r *Repairer) relink(ctx context.Context, rec *metapb.DataRecord, ref fanout.Ref) (fanout.Ref, error) {
	if !r.rolledBack.Load() {
		return ref, nil
	}
	var absent []int
	gone := 0 // absent shards that will not return
	for i, d := range ref.Drives {
		if _, err := r.coordinator().Stat(ctx, d, ref.Layout.Shard(ref.Data, i)); err != nil {
			if absent = append(absent, i); kind.Is(err, kind.NotFound) || d.IsZero() || r.isLost(d) {
				gone++
			}
		}
	}
	if len(absent) <= ref.Layout.M {
		return ref, nil
	}
	if moved, ok := r.findShards(ctx, ref, ref.Layout.Generation); ok && moved.Layout == ref.Layout {
		var moves []shardmove.Move
		relinked := ref
		relinked.Drives = slices.Clone(ref.Drives)
		for _, i := range absent {
			// A shard that was not found keeps its drive, unless that drive now has another shard.
			if to := moved.Drives[i]; !to.IsZero() || slices.Contains(moved.Drives, ref.Drives[i]) {
				moves, relinked.Drives[i] = append(moves, shardmove.Move{Index: i, To: to}), to
			}
		}
		return relinked, shardmove.Swap(ctx, r.cfg.Metadata, r.cfg.Now().UnixMilli(), ref, moves)
	}
	if gone <= ref.Layout.M { // adopting another generation deletes this one, which may still be readable
		return ref, nil
	}
	current := uint32(ref.Layout.Generation)
	last := min(max(current, rec.Placement.ReservedGeneration)+maxLostGenerations, current+maxSearchedGenerations, id.MaxGeneration)
	for generation := last; generation > current; generation-- {
		if newer, ok := r.findShards(ctx, ref, uint16(generation)); ok {
			return newer, r.adoptGeneration(ctx, newer, rec.Placement.ReservedGeneration)
		}
	}
	return ref, nil
}

// findShards returns the locations of one generation of the shards of ref, with at most one shard
// per drive. It reports whether it found enough shards to read the data.
func (r *Repairer) findShards(ctx context.Context, ref fanout.Ref, generation uint16) (found fanout.Ref, ok bool) {
	count := 0
	for _, d := range r.driveSet().View.Drives {
		for _, spec := range r.listShardsOf(ctx, d.ID, ref.Data.WithGeneration(generation)) {
			if found.Drives == nil {
				scheme := erasure.Scheme{K: int(spec.K), M: int(spec.M)}
				layout := erasure.Layout{Scheme: scheme, BlockLen: int(spec.BlockLen), Length: ref.Layout.Length, Generation: generation}
				found = fanout.Ref{Data: ref.Data, Layout: layout, Drives: make([]id.Drive, scheme.Shards())}
			}
			if i := int(spec.Index); i < len(found.Drives) && found.Drives[i].IsZero() && spec == found.Layout.Spec(ref.Data, i) {
				found.Drives[i] = d.ID
				count++
				break
			}
		}
	}
	return found, count > 0 && count >= found.Layout.K
}

// listShardsOf returns the first shards of data on a drive, or none if the drive does not respond.
// A drive has more than one only after an interrupted move.
func (r *Repairer) listShardsOf(ctx context.Context, d id.Drive, data id.Data) []node.Spec {
	drive, ok := r.cfg.Drives.Drive(d)
	var specs []node.Spec
	if !ok || r.hung.Call(ctx, d, shardmove.TransferTimeout(0), func(ctx context.Context) (err error) {
		specs, err = drive.List(ctx, node.Shard{Data: data}, 2) // starts after shard 0
		if first, err := drive.Stat(ctx, node.Shard{Data: data}); err == nil {
			specs = append(specs, first)
		}
		return err
	}) != nil {
		return nil
	}
	return slices.DeleteFunc(specs, func(s node.Spec) bool { return s.Data != data })
}

// adoptGeneration makes existing shards the current generation of their data. It assigns drives to
// the missing shards in ref.Drives, and queues the data so that they are rebuilt.
func (r *Repairer) adoptGeneration(ctx context.Context, ref fanout.Ref, reserved uint32) error {
	missing, targets := chooseTargets(r.refreshPlanner(), ref, r.shardsWithoutDrive(ref))
	for n, i := range missing {
		if ref.Drives[i].IsZero() {
			ref.Drives[i] = targets[n]
		}
	}
	// Only the reserved generation can be swapped in. Reservations advance by one and wrap around,
	// but skip the generations in use, so halve the distance to avoid passing the target.
	want := uint32(ref.Layout.Generation)
	for commands := 0; reserved != want && commands < 2*id.MaxGeneration/maxReservationsPerCommand; commands++ {
		distance := (want + id.MaxGeneration - reserved) % id.MaxGeneration
		ids := slices.Repeat([][]byte{ref.Data[:]}, int(min(max(distance/2, 1), maxReservationsPerCommand)))
		generations, err := r.coordinator().ReserveGenerations(ctx, ref.Data.Group(), ids)
		if err != nil {
			return err
		}
		if reserved = generations[len(ids)-1]; reserved == 0 { // the data has been deleted
			break
		}
	}
	if err := r.coordinator().SwapLayout(ctx, ref); err != nil {
		return err
	}
	return r.coordinator().QueueRepair(ctx, ref.Data.Group(), [][]byte{ref.Data[:]})
}
