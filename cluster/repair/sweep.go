package repair

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// maxSuspects is the maximum number of suspected orphans that can be waiting for their second
// check, and is multiplied by shardmove.DriveSet.Scale. At this limit, the scan pauses until the next round. A local drive that was marked as lost
// has the higher limit maxSuspectsOnLostDrive, because all of its shards are orphans or soon will
// be.
const (
	maxSuspects            = 100_000
	maxSuspectsOnLostDrive = 1_000_000
)

// sweepRoundDuration is the maximum scan time per round, shared by all local drives. Suspected
// orphans are not checked again until the round is over.
const sweepRoundDuration = time.Hour

// sweepPosition identifies the last shard checked on a drive. It is zero between scans.
type sweepPosition struct {
	Data  [id.Size]byte `json:"data"`
	Index uint8         `json:"index"`
}

type suspectedOrphan struct {
	drive id.Drive
	shard node.Shard
}

// sweeper deletes the orphan shards on the local drives.
type sweeper struct{ *shared }

func (r sweeper) job() jobs.Job {
	var suspects map[suspectedOrphan]struct{}
	step := func(ctx context.Context) (err error) {
		suspects, err = r.sweep(ctx, suspects)
		return err
	}
	return jobs.Job{
		Name: "sweep", Unit: "shard", Scope: jobs.Node, Interval: sweepInterval,
		// Add jitter so that nodes started together do not sweep at the same time.
		Start: func(uint32) jobs.Task { return jobs.Task{Step: step, Delay: rand.N(sweepInterval)} },
	}
}

type driveGroup struct {
	drive id.Drive
	group uint32
}

// sweep runs one round of the orphan sweep and returns the suspected orphans for the next round. It
// first rechecks the suspects from the previous round, and then continues to scan the local drives
// for unreferenced shards. It continues after an error, and returns the last one.
//
// A shard that is unreferenced in both checks is an orphan. Orphans remain when a write fails
// before its commit, or when a drive was offline. The time between the checks is far longer than
// the gap between a write's last shard and its commit.
func (r sweeper) sweep(ctx context.Context, prevSuspects map[suspectedOrphan]struct{}) (_ map[suspectedOrphan]struct{}, failure error) {
	found, again := map[suspectedOrphan]struct{}{}, map[driveGroup][]node.Shard{}
	for s := range prevSuspects {
		key := driveGroup{s.drive, s.shard.Data.Group()}
		again[key] = append(again[key], s.shard)
	}
	for key, shards := range again {
		var err error
		for page := range slices.Chunk(shards, pageSize) {
			if err == nil {
				err = errors.Join(r.deleteOrphans(ctx, key.drive, key.group, page), r.throttle(ctx, len(page)))
			}
			// Use at most half the capacity, so that a failing drive cannot crowd out the others.
			if err != nil && len(found) < r.scaled(maxSuspects)/2 {
				for _, s := range page {
					found[suspectedOrphan{key.drive, s}] = struct{}{}
				}
			}
		}
		if err != nil {
			failure = fmt.Errorf("delete orphan shards on drive %s: %w", key.drive, err)
		}
	}
	local := r.cfg.LocalDrives()
	for _, drive := range local {
		d := drive.Status().ID
		if err := r.sweepDrive(ctx, d, sweepRoundDuration/time.Duration(len(local)), found); err != nil {
			failure = fmt.Errorf("drive %s: %w", d, err)
		}
	}
	return found, failure
}

func (r sweeper) isQuarantined(d id.Drive) bool {
	return r.cfg.IsQuarantined != nil && r.cfg.IsQuarantined(d)
}

func (r sweeper) scaled(limit int) int { return limit * int(r.driveSet().Scale()) }

// throttle is called after a query for numShards shards. It sleeps long enough to keep the
// rate within sweepShardsPerSecond.
func (r sweeper) throttle(ctx context.Context, numShards int) error {
	jobs.Advance(ctx, numShards)
	if numShards == pageSize {
		return jobs.Pace(ctx, pageSize*time.Second/time.Duration(r.scaled(sweepShardsPerSecond)))
	}
	return ctx.Err()
}

// sweepDrive continues to scan the shards of a drive in ascending order, and adds unreferenced
// shards to the suspects set. It stops when the set is full or the time budget is used up.
func (r sweeper) sweepDrive(ctx context.Context, d id.Drive, budget time.Duration, suspects map[suspectedOrphan]struct{}) error {
	drive, ok := r.cfg.Drives.Drive(d)
	if !ok || drive.Status().Out || r.isQuarantined(d) {
		return nil
	}
	position := newPosition[sweepPosition](r.cfg.Metadata, "sweep-"+d.String())
	pos, err := position.Load(ctx)
	if err != nil {
		return err
	}
	defer func(saved sweepPosition) {
		if pos != saved {
			position.Save(ctx, pos)
		}
	}(pos)
	capacity := r.scaled(maxSuspects)
	if r.isLost(d) {
		capacity = maxSuspectsOnLostDrive
	}
	for end := r.cfg.Now().Add(budget); len(suspects) < capacity && r.cfg.Now().Before(end); {
		var page []node.Spec
		after := node.Shard{Data: pos.Data, Index: pos.Index}
		err := r.hung.Call(ctx, d, shardmove.TransferTimeout(0), func(ctx context.Context) (err error) {
			page, err = drive.List(ctx, after, pageSize)
			return err
		})
		if err != nil {
			return err // do not read page: the abandoned call may still write to it
		}
		if err := errors.Join(r.collectSuspects(ctx, d, page, suspects), r.throttle(ctx, len(page))); err != nil {
			return err
		}
		if len(page) < pageSize {
			pos = sweepPosition{}
			break
		}
		pos = sweepPosition{page[pageSize-1].Data, page[pageSize-1].Index}
	}
	return nil
}

// collectSuspects adds the unreferenced shards in a page from drive d to the suspects set. This is
// the first of the two checks that precede the deletion of an orphan.
func (r sweeper) collectSuspects(ctx context.Context, d id.Drive, page []node.Spec, suspects map[suspectedOrphan]struct{}) error {
	byGroup := map[uint32][]node.Shard{}
	for _, s := range page {
		if g := s.Data.Group(); g != 0 && g <= r.cfg.Metadata.Groups() { // never touch shards of unknown groups
			byGroup[g] = append(byGroup[g], s.Shard)
		}
	}
	for g, shards := range byGroup {
		unreferenced, err := r.unreferencedShards(ctx, d, g, shards)
		if err != nil {
			return err
		}
		for _, s := range unreferenced {
			suspects[suspectedOrphan{d, s}] = struct{}{}
		}
	}
	return nil
}

// deleteOrphans performs the second check on suspected orphans, and deletes those that are still
// unreferenced.
func (r sweeper) deleteOrphans(ctx context.Context, d id.Drive, group uint32, suspects []node.Shard) error {
	orphans, err := r.unreferencedShards(ctx, d, group, suspects)
	if err == nil {
		orphans, err = r.existingShards(ctx, d, orphans)
	}
	if err != nil || len(orphans) == 0 || r.isQuarantined(d) || r.cfg.isHeld() {
		return err
	}
	// The shards may belong to objects that a recovery lost, and that can still be rescued.
	if keep, err := r.cfg.Guard.IsPaused(ctx, group); keep || err != nil {
		return err
	}
	// A write that timed out may still be in the Raft logs on hung disks, and could commit when the
	// disks recover. Apply an empty command as a barrier. Once the barrier has committed, no
	// earlier write can commit.
	if err := r.ackGarbage(ctx, group, nil); err != nil {
		return err
	}
	// An attempt to re-encode the data may have been paused between its writes and its swap.
	if err := r.coordinator().CancelReencoding(ctx, group, orphans); err != nil {
		return err
	}
	queriedAt := r.cfg.Now()
	if orphans, err = r.unreferencedShards(ctx, d, group, orphans); err != nil || len(orphans) == 0 {
		return err
	}
	if keep, err := r.cfg.Guard.IsPaused(ctx, group); keep || err != nil { // the calls above can outlast a recovery
		return err
	}
	if err := r.coordinator().Delete(ctx, group, queriedAt, map[id.Drive][]node.Shard{d: orphans}); err != nil {
		return err
	}
	r.updateStats(func(s *Stats) { s.Orphans += int64(len(orphans)) })
	r.cfg.Logger.Info("deleted orphan shards", "drive", d, "shards", len(orphans))
	return nil
}

// unreferencedShards filters the given shards of drive d, and returns the ones that no record in
// the group references.
func (r sweeper) unreferencedShards(ctx context.Context, d id.Drive, group uint32, shards []node.Shard) (unreferenced []node.Shard, err error) {
	records, err := shardmove.LookupRecords(ctx, r.cfg.Metadata, group, shards)
	if err != nil {
		return nil, err
	}
	for i, s := range shards {
		if !shardmove.References(records[i], s, d) && !r.mayBeLastCopy(ctx, records[i], s) {
			unreferenced = append(unreferenced, s)
		}
	}
	return unreferenced, nil
}

// mayBeLastCopy reports whether s may be needed to recover its data. That is the case if rec
// references no other copy of s, and fewer than k of the shards in rec can be found. A group that
// was revived from stale state can reference shards that have since been moved or re-encoded.
func (r sweeper) mayBeLastCopy(ctx context.Context, rec *metapb.DataRecord, s node.Shard) bool {
	if rec.GetPlacement() == nil {
		return false
	}
	ref, err := shardmove.RefFromRecord(rec)
	if err != nil {
		return true
	}
	if shardmove.IsSameGeneration(rec, s) && int(s.Index) < len(ref.Drives) {
		if _, err := r.coordinator().Stat(ctx, ref.Drives[s.Index], s); err == nil {
			return false
		}
	}
	found := 0
	for i := 0; i < len(ref.Drives) && found < ref.Layout.K; i++ {
		if _, err := r.coordinator().Stat(ctx, ref.Drives[i], ref.Layout.Shard(ref.Data, i)); err == nil {
			found++
		}
	}
	if found < ref.Layout.K && r.rolledBack.Load() {
		// On failure, the next sweep queues the record again. See relink.
		_ = r.coordinator().QueueRepair(ctx, ref.Data.Group(), [][]byte{ref.Data[:]})
	}
	return found < ref.Layout.K
}

// existingShards filters the given shards, and returns the ones that still exist on drive d. Many
// suspected orphans are already gone, because moves and failed writes try to clean up after
// themselves.
func (r sweeper) existingShards(ctx context.Context, d id.Drive, shards []node.Shard) (existing []node.Shard, err error) {
	for _, s := range shards {
		_, err := r.coordinator().Stat(ctx, d, s)
		if err == nil || kind.Is(err, kind.Corrupt) {
			existing = append(existing, s)
		} else if !kind.Is(err, kind.NotFound) {
			return nil, err
		}
	}
	return existing, nil
}
