package repair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// reapsPerGracePeriod is how many times the garbage lists are polled in each ReclaimAfter period.
// The number is small because each poll costs every group a round of Raft heartbeats, and garbage
// must be kept for ReclaimAfter anyway.
const reapsPerGracePeriod = 6

// reaper deletes the shards of the data on the garbage lists. Its steps never overlap.
type reaper struct {
	*shared
	empty emptyListCache
	// lastBacklogFlush records when each group was last prompted to process its backlog.
	lastBacklogFlush map[uint32]time.Time
}

func (r *reaper) job() jobs.Job {
	return jobs.Job{
		Name: "reaper", Unit: "object", Scope: jobs.ObjectGroups, Concurrency: 1, Start: r.newTask,
		Interval: max(pollInterval, r.cfg.ReclaimAfter/reapsPerGracePeriod),
	}
}

func (r *reaper) newTask(group uint32) jobs.Task {
	var counted int64 // the group's part of Stats.Garbage
	count := func(n int64) { r.updateStats(func(s *Stats) { s.Garbage, counted = s.Garbage+n-counted, n }) }
	step := func(ctx context.Context) error {
		if r.cfg.isHeld() {
			return jobs.ErrPaused
		}
		if r.backlogFlushDue(group) {
			delete(r.empty, group)
		}
		n, err := r.empty.scanUnlessEmpty(r.cfg.Groups, group, func() (int64, error) { return r.reapGroup(ctx, group) })
		count(n)
		return err
	}
	return jobs.Task{Step: step, Delay: pollInterval, Stop: func() { count(0) }}
}

// backlogFlushInterval is how often an empty acknowledgment is sent to each group. A large command
// can leave a group with a backlog of data references to drop. The group processes this backlog
// only when it applies commands, so an idle group would otherwise never finish it.
const backlogFlushInterval = 10 * time.Minute

func (r *reaper) backlogFlushDue(group uint32) bool {
	return r.cfg.Now().Sub(r.lastBacklogFlush[group]) >= backlogFlushInterval
}

// maxReadDuration is the longest time that readers can delay the deletion of data. It prevents a
// very slow client from keeping the data on disk forever.
const maxReadDuration = 24 * time.Hour

// reapGroup deletes the shards of the expired entries on a group's garbage list, and then removes
// those entries. It returns the number of data IDs that remain. Unreachable, failing and hung
// drives are skipped. After such a drive recovers, the sweep deletes its unreferenced shards.
func (r *reaper) reapGroup(ctx context.Context, group uint32) (remaining int64, err error) {
	grace := r.cfg.ReclaimAfter
	if r.cfg.StandbyLag != nil { // a group that is recovered from a standby must still find its shards
		grace += r.cfg.StandbyLag(group)
	}
	limit := r.cfg.Now().Add(-grace).UnixMilli()
	reaped := 0
	err = shardmove.EachPage(ctx, r.cfg.Metadata, group, shardmove.GarbageQuery, func(page []*metapb.DataRecord) error {
		remaining += int64(len(page))
		ids, err := r.deleteGarbagePage(ctx, page, limit)
		if err != nil || len(ids) == 0 {
			return err
		}
		if err := r.ackGarbage(ctx, group, ids); err != nil {
			return err
		}
		jobs.Advance(ctx, len(ids))
		reaped += len(ids)
		remaining -= int64(len(ids))
		return nil
	})
	if err == nil && reaped == 0 && r.backlogFlushDue(group) {
		r.lastBacklogFlush[group] = r.cfg.Now()
		err = r.ackGarbage(ctx, group, nil)
	}
	return remaining, err
}

// deleteGarbagePage deletes the shards of the reclaimable records in page. A record is reclaimable
// if it became garbage before cutoffMs and is not being read. deleteGarbagePage makes one call per
// drive and returns the deleted data IDs.
func (r *reaper) deleteGarbagePage(ctx context.Context, page []*metapb.DataRecord, cutoffMs int64) (ids [][]byte, err error) {
	byDrive := map[id.Drive][]node.Shard{}
	for _, d := range r.selectReclaimable(ctx, page, cutoffMs) {
		ids = append(ids, d.DataId)
		ref, err := shardmove.RefFromRecord(d)
		if err != nil {
			r.cfg.Logger.Warn("cannot decode a garbage collection record; its shards will be deleted later as orphans", "error", err)
			continue
		}
		for i, drive := range ref.Drives {
			if !drive.IsZero() && r.reachable(drive) {
				byDrive[drive] = append(byDrive[drive], ref.Layout.Shard(ref.Data, i))
			}
		}
	}
	if err := r.hung.DeleteShards(ctx, r.cfg.Drives, byDrive); err != nil && r.cfg.isHeld() {
		return nil, jobs.ErrPaused
	} else if err != nil {
		jobs.Warn(ctx, fmt.Errorf("some shards are left to the sweep: %w", err))
	}
	return ids, ctx.Err()
}

// selectReclaimable returns the records in page that became garbage before cutoffMs and are not
// being read. If a node fails to report its active reads, the data is assumed to be in use. Data
// that has been garbage for maxReadDuration is returned even if it is being read.
//
// SinceMs comes from the clock of the node that handled the deletion, so a slow clock shortens the
// grace period. This does not affect reads in progress, which are queried explicitly. The grace
// period only protects requests that have looked up a version and are about to read it.
func (r *reaper) selectReclaimable(ctx context.Context, page []*metapb.DataRecord, cutoffMs int64) (garbage []*metapb.DataRecord) {
	oldest := r.cfg.Now().Add(-maxReadDuration).UnixMilli()
	var recent []id.Data
	for _, d := range page {
		if d.SinceMs > cutoffMs {
			continue
		}
		garbage = append(garbage, d)
		if d.SinceMs > oldest && len(d.DataId) == id.Size {
			recent = append(recent, id.Data(d.DataId))
		}
	}
	if r.cfg.ActiveReads == nil || len(recent) == 0 {
		return garbage
	}
	read, err := r.cfg.ActiveReads(ctx, recent)
	if err != nil {
		jobs.Warn(ctx, fmt.Errorf("list the active reads on all nodes: %w", err))
		read = recent
	}
	return slices.DeleteFunc(garbage, func(d *metapb.DataRecord) bool {
		return len(d.DataId) == id.Size && slices.Contains(read, id.Data(d.DataId))
	})
}
