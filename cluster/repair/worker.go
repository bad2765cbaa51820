package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/sketch"
	"holdfast/proto/metapb"
)

// pageSize is the maximum number of data IDs per command.
const pageSize = shardmove.PageSize

// runIteration runs one iteration of the worker. It first queues the data that was reported as
// damaged, and then processes the repair queues for one round. It continues after errors, and
// returns the first.
func (r *Repairer) runIteration(ctx context.Context) error {
	var reportErr error
	for g := uint32(1); g <= r.cfg.Metadata.Groups(); g++ {
		if err := r.queueReports(ctx, g); err != nil && reportErr == nil {
			reportErr = fmt.Errorf("repair: queue damaged data in group %d: %w", g, err)
		}
	}
	r.refreshQueues()
	checked, queued, roundErr := r.runRound(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkedGroups, r.stats.Queued, r.stats.QueuedBytes = checked, queued.count, queued.bytes
	for _, q := range r.queues {
		r.stats.Queued += q.unplaceable
	}
	if now := r.cfg.Now(); roundErr != nil || now.Sub(r.roundErrAt) >= roundErrorRetention {
		r.roundErr, r.roundErrAt = roundErr, now
	}
	return cmp.Or(reportErr, r.roundErr, r.persistentFailureLocked())
}

// roundErrorRetention is how long iterations keep returning the error of a round. A failed
// acknowledgment is retried only in the next pass, and the rounds before it must not count as a
// recovery of the job.
const roundErrorRetention = time.Minute

// minFailedAttempts is the number of consecutive failed attempts from which the worker's iterations
// fail. One error is not enough, because a long pass can delay its retry for days.
const minFailedAttempts = 3

// persistentFailureLocked returns the last error if repairs keep failing and failed data is still
// queued. The error outlasts its iteration, because most iterations only wait for the next attempt.
// Data that is lost, inconsistent or waiting for a drive does not count, because Stats reports it.
func (r *Repairer) persistentFailureLocked() error {
	for _, q := range r.queues {
		if r.failedAttempts >= minFailedAttempts && q.countPostponed(errAttemptFailed) > 0 {
			return r.lastFailure
		}
	}
	return nil
}

// queueReports moves pending damage reports to the group's repair queue. The reports come from
// readers and from the scrub, and stay in memory until they have been queued. The queue is durable,
// and the group's leader processes it.
func (r *Repairer) queueReports(ctx context.Context, group uint32) error {
	var ids [][]byte
	r.mu.Lock()
	for d := range r.reported {
		if d.Group() == group {
			ids = append(ids, d[:])
		}
	}
	r.mu.Unlock()
	if err := r.coordinator().QueueRepair(ctx, group, ids); err != nil || len(ids) == 0 {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range ids {
		delete(r.reported, id.Data(d))
	}
	r.checkedGroups, r.idleFrom = nil, r.cfg.Now().Add(2*pollInterval) // The group's leader will have polled its queue by then.
	return nil
}

// ackRepair removes repaired data from a group's queue. It sends the Mark that each record had when
// it was read. If the data has been reported again since then, its Mark differs and it stays
// queued.
func (r *Repairer) ackRepair(ctx context.Context, group uint32, repaired []*metapb.DataRecord) error {
	ack := &metapb.AckRepair{}
	for _, d := range repaired {
		ack.DataIds, ack.Marks = append(ack.DataIds, d.DataId), append(ack.Marks, d.Mark)
	}
	_, err := r.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: r.cfg.Now().UnixMilli(), Op: &metapb.Command_AckRepair{AckRepair: ack}})
	return err
}

// outcome is the result of an attempt to repair a data ID.
type outcome struct {
	// intact is false if a shard has no target drive yet, or is on an unresponsive drive that may return.
	intact bool
	// damaged is the number of shards that are still missing or corrupt on their drives.
	damaged int
}

// report adds a data ID to the pending damage reports.
func (r *Repairer) report(data id.Data) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reported[data] = struct{}{}
}

// recordOutcome postpones the repair of a data ID if an attempt did not complete it. It reports
// whether the data is now intact.
func (r *Repairer) recordOutcome(ctx context.Context, rec *metapb.DataRecord, o outcome, err error) bool {
	jobs.Advance(ctx, 0)
	// Mark the entry of damaged data, or it would be dropped once the data has all its drives.
	if (o.damaged > 0 && !o.intact || errors.Is(err, erasure.ErrInconsistentShards)) && r.isUnmarked(rec) {
		r.report(dataIDOf(rec))
	}
	switch {
	case ctx.Err() != nil:
		return false
	case err == errDataLost, err == errDataUnavailable, err == errNoTargetDrive, err == errAwaitingVerification:
		r.postpone(rec, err, o.damaged)
		return false
	case errors.Is(err, erasure.ErrInconsistentShards):
		r.updateStats(func(s *Stats) { s.Failed++ })
		r.reportInconsistent(id.Data(rec.DataId), err)
		r.postpone(rec, erasure.ErrInconsistentShards, o.damaged)
		return false
	// Conflict and NotFound mean that the data was changed or deleted concurrently.
	case err != nil && !kind.Is(err, kind.Conflict) && !kind.Is(err, kind.NotFound):
		r.mu.Lock()
		r.stats.Failed++
		r.failedAttempts, r.lastFailure = r.failedAttempts+1, fmt.Errorf("repair: data %x: %w", rec.DataId, err)
		r.mu.Unlock()
		r.cfg.Logger.Warn("cannot repair data; will retry", "data", fmt.Sprintf("%x", rec.DataId), "error", err)
		r.postpone(rec, errAttemptFailed, o.damaged)
		return false
	}
	if !o.intact || err != nil {
		r.postpone(rec, nil, o.damaged)
		return false
	}
	r.clearPostponed(rec)
	return true
}

// errAttemptFailed indicates that the last attempt failed with an unexpected error.
var errAttemptFailed = errors.New("repair: the last attempt failed")

// errDataLost indicates that too few shards remain, and that no offline drive can supply more.
var errDataLost = errors.New("repair: data is lost")

// errDataUnavailable indicates that the data has bad shards, and that the others suffice only with
// those on an offline drive.
var errDataUnavailable = errors.New("repair: too few intact shards are online")

// errNoTargetDrive indicates that no drive can receive the missing shards. All other shards are
// intact.
var errNoTargetDrive = errors.New("repair: no drive is available for the missing shards")

// errAwaitingVerification indicates that a rebuild cannot be verified yet. The rebuild is waiting
// for a drive that holds an extra shard.
var errAwaitingVerification = errors.New("repair: too few shards are online to verify the rebuild")

// shardsWithoutDrive returns the indexes of the shards that have no drive or are on a lost drive.
func (r *Repairer) shardsWithoutDrive(ref fanout.Ref) (shards []int) {
	for i, d := range ref.Drives {
		if d.IsZero() || r.isLost(d) {
			shards = append(shards, i)
		}
	}
	return shards
}

// countReadable returns the number of shards that are not known to be bad. If there are fewer than
// k, it also counts shards that can still be read from lost drives.
func (r *Repairer) countReadable(ctx context.Context, ref fanout.Ref, bad []int) int {
	n := len(ref.Drives) - len(bad)
	for _, i := range bad {
		if n < ref.Layout.K && r.reachable(ref.Drives[i]) && r.checkShard(ctx, ref, i, sketch.New(1)) == nil {
			n++
		}
	}
	return n
}

// isAbandoned reports whether an operator has declared so many shards lost that the data cannot be
// rebuilt.
func isAbandoned(ref fanout.Ref) bool {
	return len(slices.DeleteFunc(slices.Clone(ref.Drives), id.Drive.IsZero)) < ref.Layout.K
}

// unlinkLostDrives removes lost drives from the record of abandoned data, so that those drives can
// be retired.
func (r *Repairer) unlinkLostDrives(ctx context.Context, ref fanout.Ref) error {
	var moves []shardmove.Move
	for i, d := range ref.Drives {
		if !d.IsZero() && r.isLost(d) {
			moves = append(moves, shardmove.Move{Index: i})
		}
	}
	if len(moves) == 0 {
		return nil
	}
	return shardmove.Swap(ctx, r.cfg.Metadata, r.cfg.Now().UnixMilli(), ref, moves)
}

// repairData checks all shards of a data ID and rebuilds the bad ones.
func (r *Repairer) repairData(ctx context.Context, rec *metapb.DataRecord) (o outcome, err error) {
	if rec.Placement == nil || rec.Placement.Layout == nil {
		return outcome{intact: true}, nil // deleted since it was queued
	}
	ref, err := shardmove.RefFromRecord(rec)
	if err != nil {
		return o, err
	}
	if ref, err = r.relink(ctx, rec, ref); err != nil {
		return o, err
	}
	if isAbandoned(ref) {
		return outcome{intact: true}, r.unlinkLostDrives(ctx, ref)
	}
	withoutDrive := r.shardsWithoutDrive(ref)
	if r.countReadable(ctx, ref, withoutDrive) < ref.Layout.K { // no need to read the remaining shards
		return o, errDataLost
	}
	found, err := r.checkAllShards(ctx, ref)
	if o.damaged = len(without(found.bad, withoutDrive)); err != nil {
		return o, err
	}
	if !r.checkReadable(ctx, ref, found.bad) {
		return o, errDataLost
	}
	if len(found.bad) > 0 && len(found.unreachable) > 0 && !r.checkReadable(ctx, ref, slices.Concat(found.bad, found.unreachable)) {
		return o, errDataUnavailable
	}
	if r.outvotedByUnverified(ref.Data, found.inconsistent) {
		return o, fmt.Errorf("repair: rebuilt shards of %s are inconsistent with shards that were offline: %w", ref.Data, erasure.ErrInconsistentShards)
	}
	rebuilt, err := r.rebuildBadShards(ctx, rec, ref, &found)
	o.damaged = len(without(found.bad, slices.Concat(withoutDrive, rebuilt)))
	o.intact = len(without(slices.Concat(found.bad, found.unreachable), rebuilt)) == 0
	return o, err
}

// without returns the shards that are not excluded.
func without(shards, excluded []int) []int {
	return slices.DeleteFunc(slices.Clone(shards), func(i int) bool { return slices.Contains(excluded, i) })
}

// rebuildBadShards rebuilds as many bad shards as possible, as well as those on overdue drives. It
// returns the rebuilt shards.
func (r *Repairer) rebuildBadShards(ctx context.Context, rec *metapb.DataRecord, ref fanout.Ref, found *checkResult) ([]int, error) {
	p := r.refreshPlanner()
	bad, mayReturn := r.selectShardsToRebuild(ctx, ref, found.bad, len(found.unreachable)), without(found.unreachable, p.Missing(ref))
	if len(found.bad)+len(found.unreachable) <= ref.Layout.M {
		bad = slices.Concat(bad, without(found.unreachable, mayReturn))
	}
	missing, to := chooseTargets(p, ref, bad)
	if len(missing) == 0 {
		if len(bad) > 0 && len(mayReturn) == 0 && len(found.bad)+len(found.unreachable) == r.countUnplaceable(rec) {
			return nil, errNoTargetDrive
		}
		return nil, nil
	}
	if r.shouldWaitForVerification(ref, len(missing), without(found.unreachable, missing)) {
		return nil, errAwaitingVerification
	}
	if len(found.inconsistent) > 0 {
		defer r.cfg.Shards.InvalidateCaches(ref.Data) // even on error, because some shards may have been written
	}
	if err := r.rebuild(ctx, ref, missing, to); err != nil {
		return nil, err
	}
	if found.tooFewToCompare && len(found.unreachable) > 0 {
		r.recordUnverifiedRebuild(ref.Data, found.unreachable)
		if r.isUnmarked(rec) { // the entry must stay until the offline shards have been compared
			if err := r.coordinator().QueueRepair(ctx, ref.Data.Group(), [][]byte{rec.DataId}); err != nil {
				return nil, err
			}
		}
	}
	if err := r.swapInRebuiltShards(ctx, ref, missing, to); err != nil {
		return nil, err
	}
	if len(found.inconsistent) > 0 {
		r.cfg.Logger.Error("detected silent corruption and rebuilt the affected shards", "data", ref.Data, "shards", found.inconsistent)
	}
	r.countRebuilt(ref, len(missing))
	return missing, nil
}

// swapInRebuiltShards updates the data record for the shards that were rebuilt on a different
// drive.
func (r *Repairer) swapInRebuiltShards(ctx context.Context, ref fanout.Ref, missing []int, targets []id.Drive) error {
	var moves []shardmove.Move
	for n, i := range missing {
		if targets[n] != ref.Drives[i] {
			moves = append(moves, shardmove.Move{Index: i, To: targets[n]})
		}
	}
	if len(moves) == 0 {
		return nil
	}
	_, err := r.coordinator().SwapIn(ctx, ref, moves)
	return err
}
