package repair

import (
	"context"
	"sync"
	"sync/atomic"

	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// shared holds the dependencies and counters of the Repairer, the scrubber, the sweeper and the
// reaper.
type shared struct {
	cfg        Config
	driveSets  shardmove.DriveSetCache
	hung       shardmove.HungCalls
	rolledBack atomic.Bool // whether the metadata has ever been rolled back

	mu    sync.Mutex
	stats Stats
}

// driveSet returns the current state of the cluster's drives.
func (r *shared) driveSet() *shardmove.DriveSet { return r.driveSets.Current() }

// isLost reports whether drive d and its shards are permanently gone.
func (r *shared) isLost(d id.Drive) bool { return r.driveSet().Disposition(d) == shardmove.Lost }

// isRetired reports whether drive d is retired. No record should reference a retired drive.
func (r *shared) isRetired(d id.Drive) bool {
	v := r.driveSet().Drive(d)
	return v != nil && v.State == metapb.Drive_RETIRED
}

// reachable reports whether drive d can serve requests.
func (r *shared) reachable(d id.Drive) bool {
	drive, ok := r.cfg.Drives.Drive(d)
	return ok && !drive.Status().Out
}

func (r *shared) updateStats(update func(s *Stats)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	update(&r.stats)
}

func (r *shared) coordinator() shardmove.Coordinator {
	return shardmove.Coordinator{Metadata: r.cfg.Metadata, Drives: r.cfg.Drives, HungCalls: &r.hung, Now: r.cfg.Now, Logger: r.cfg.Logger}
}

// ackGarbage removes data IDs from a group's garbage list. Without IDs, it is an empty command.
func (r *shared) ackGarbage(ctx context.Context, group uint32, ids [][]byte) error {
	cmd := &metapb.Command{NowMs: r.cfg.Now().UnixMilli(), Op: &metapb.Command_AckGarbage{AckGarbage: &metapb.AckGarbage{DataIds: ids}}}
	_, err := r.cfg.Metadata.Apply(ctx, group, cmd)
	if err == nil {
		r.updateStats(func(s *Stats) { s.Reclaimed += int64(len(ids)) })
	}
	return err
}

// acceptsShards reports whether drive d can receive a rebuilt shard.
func (r *Repairer) acceptsShards(d id.Drive) bool {
	return r.reachable(d) && !r.hung.IsHung(d) && r.driveSet().AcceptsShards(d)
}
