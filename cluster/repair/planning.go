package repair

import (
	"bytes"
	"context"
	"slices"

	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

func compareDrives(a, b id.Drive) int { return bytes.Compare(a[:], b[:]) }

// refreshPlanner takes a new snapshot of the drives, and stores it in r.planner.
func (r *Repairer) refreshPlanner() *planner.Cluster {
	set := r.driveSet()
	p := planner.New(set.View.SchemePolicy(), set.PlannerDrives(shardmove.Conditions{Drives: r.cfg.Drives, Hung: &r.hung, Overdue: r.Overdue()}))
	r.planner.Store(p)
	return p
}

// missingShards returns the indexes of the shards that have no drive, or are on a lost or overdue drive.
func (r *Repairer) missingShards(ref fanout.Ref) []int { return r.planner.Load().Missing(ref) }

// chooseTargets returns the bad shards that a drive can receive, and those drives.
func chooseTargets(p *planner.Cluster, ref fanout.Ref, bad []int) (shards []int, targets []id.Drive) {
	for _, a := range p.RebuildTargets(ref, bad) {
		shards, targets = append(shards, a.Index), append(targets, a.To)
	}
	return shards, targets
}

// Queue adds data that has a shard on a lost drive to the repair queue of its group.
func (r *Repairer) Queue(ctx context.Context, group uint32, ids [][]byte) error {
	if len(ids) == 0 {
		return nil
	}
	queue := r.coordinator().QueueRepair
	if r.driveSet().View.Level >= release.UnmarkedRepairs {
		queue = r.coordinator().QueueRebuild
	}
	if err := queue(ctx, group, ids); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queueLocked(group).resurvey = true
	r.Wake()
	return nil
}

// isUnmarked reports whether data is known to be queued only because it lacked a drive.
func (r *Repairer) isUnmarked(rec *metapb.DataRecord) bool {
	return rec.Mark == 0 && r.driveSet().View.Level >= release.UnmarkedRepairs
}

// isUncheckedReport reports whether data has been reported as damaged since its shards were last checked.
func (r *Repairer) isUncheckedReport(rec *metapb.DataRecord) bool {
	if rec.Mark == 0 || r.driveSet().View.Level < release.UnmarkedRepairs {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.queueLocked(groupOfRecord(rec)).postponed[string(rec.DataId)].mark != rec.Mark
}

// isObsolete reports whether an unmarked entry has all its drives again, so that its shards need not be
// read.
func (r *Repairer) isObsolete(rec *metapb.DataRecord) bool {
	ref, err := shardmove.RefFromRecord(rec)
	return err == nil && r.isUnmarked(rec) && len(r.missingShards(ref)) == 0 && !slices.ContainsFunc(ref.Drives, r.isLost)
}

// SetUnplaceable records how many data IDs of a group are on lost drives but not queued, because no
// drive can receive their shards. They count as waiting for repair.
func (r *Repairer) SetUnplaceable(group uint32, count int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queueLocked(group).unplaceable = count
}

// IsBusy reports whether the repair queue of a group is long and making progress.
func (r *Repairer) IsBusy(group uint32) bool {
	q := r.queueSnapshot(group)
	return q.busy && q.length.count > 0
}
