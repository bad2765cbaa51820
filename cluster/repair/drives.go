package repair

import (
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// driveSet returns the current state of the cluster's drives.
func (r *Repairer) driveSet() *shardmove.DriveSet { return r.driveSets.Current() }

// isLost reports whether drive d and its shards are permanently gone.
func (r *Repairer) isLost(d id.Drive) bool { return r.driveSet().Disposition(d) == shardmove.Lost }

// isRetired reports whether drive d is retired. No record should reference a retired drive.
func (r *Repairer) isRetired(d id.Drive) bool {
	v := r.driveSet().Drive(d)
	return v != nil && v.State == metapb.Drive_RETIRED
}

// reachable reports whether drive d can serve requests.
func (r *Repairer) reachable(d id.Drive) bool {
	drive, ok := r.cfg.Drives.Drive(d)
	return ok && !drive.Status().Out
}

// acceptsShards reports whether drive d can receive a relocated shard or replica.
func (r *Repairer) acceptsShards(d id.Drive) bool {
	return r.reachable(d) && !r.hung.IsHung(d) && r.driveSet().AcceptsShards(d)
}
