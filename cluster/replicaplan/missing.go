package replicaplan

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// reopenGracePeriod is how long to wait before moving replicas off a drive that went offline
// because of an error. If the cause was a corrupt table or log, the node reopens the drive. Moving
// the replicas in the meantime would cause needless membership changes.
const reopenGracePeriod = time.Minute

// missingReplica is a group member that is inactive or whose drive is lost. A member on a lost
// drive can still appear active, because a replica on a hung disk responds to heartbeats.
type missingReplica struct {
	replica.MemberStatus
	group  uint32
	reason string
}

// memberKey identifies a group member permanently, since Raft IDs are never reused.
type memberKey struct {
	group  uint32
	raftID uint64
}

func (r *Manager) repairLoop(ctx context.Context) {
	since := map[memberKey]time.Time{} // when each member was first found missing
	for wait.SleepOrWake(ctx, repairInterval, nil) {
		r.repairReplicas(ctx, since)
	}
}

// repairReplicas replaces the missing replicas of the groups that this node leads. It replaces them
// one at a time, because membership changes are sequential anyway and each new replica requires a
// snapshot transfer.
func (r *Manager) repairReplicas(ctx context.Context, missingSince map[memberKey]time.Time) {
	missing := r.missingReplicas(ctx)
	before, now := maps.Clone(missingSince), r.cfg.Now()
	clear(missingSince)
	for _, m := range missing {
		key := memberKey{m.group, m.RaftID}
		missingSince[key] = cmp.Or(before[key], now)
		if r.shouldWaitForReplica(m.Drive, missingSince[key], m.Lost) {
			continue
		}
		if err := r.rebuildReplica(ctx, m); err != nil && ctx.Err() == nil {
			r.cfg.Logger.Warn("cannot move a metadata replica; will retry", "group", m.group, "drive", m.Drive, "error", err)
		}
	}
}

func (r *Manager) missingReplicas(ctx context.Context) (missing []missingReplica) {
	f := r.driveSets.Current()
	for _, g := range r.cfg.Groups.Status(ctx).Groups {
		for _, m := range g.Members {
			reason := m.UnavailableReason()
			if reason == "" && f.Disposition(m.Drive) == shardmove.Lost {
				reason = "drive was marked as lost"
			}
			if m.Voter && reason != "" {
				missing = append(missing, missingReplica{m, g.Group, reason})
			}
		}
	}
	return missing
}

// shouldWaitForReplica reports whether to delay replacing the missing replica on drive d, because
// the replica may still come back.
func (r *Manager) shouldWaitForReplica(d id.Drive, missingSince time.Time, lost bool) bool {
	waited := r.cfg.Now().Sub(missingSince)
	f := r.driveSets.Current()
	v := f.Drive(d)
	switch {
	case f.Disposition(d) == shardmove.Lost, lost:
		return false
	case v != nil && v.Local, v != nil && v.Status.Out && nodeAlive(f, v.Node):
		return waited < reopenGracePeriod // taken offline by an error
	case f.Alive(d): // The drive is overloaded or its messages are dropped, so a rebuild would not help.
		return waited < r.cfg.Monitor.RepairAfter()
	}
	return r.cfg.Monitor.Downtime(d) < r.cfg.Monitor.RepairAfter()
}

func nodeAlive(drives *shardmove.DriveSet, n id.Node) bool {
	return slices.ContainsFunc(drives.View.Nodes, func(v cluster.NodeView) bool { return v.ID == n && v.Alive })
}

// rebuildReplica rebuilds a missing replica. It reuses the replica's current drive if that drive is
// healthy. Otherwise it chooses a drive that has no replica of the group.
func (r *Manager) rebuildReplica(ctx context.Context, m missingReplica) error {
	groups, to := r.cfg.Groups.Status(ctx).Groups, m.Drive
	i := slices.IndexFunc(groups, func(g replica.GroupStatus) bool { return g.Group == m.group })
	if i < 0 || len(groups[i].Members) == 0 {
		return nil // this node is no longer the leader
	}
	// A bug in 0.2.0 could assign two voters to the same drive, although a drive can run only one
	// of them.
	votersOnDrive := slices.DeleteFunc(shardmove.Voters(&groups[i]), func(d id.Drive) bool { return d != to })
	if f := r.driveSets.Current(); len(votersOnDrive) > 1 || !r.reachable(to) || f.Disposition(to) != shardmove.Staying || !f.Alive(to) {
		var ok bool
		if to, ok = r.replicaTarget(&groups[i], to); !ok {
			return nil // every healthy drive already has a replica; wait for a new drive
		}
	}
	begin := r.cfg.Now()
	if err := shardmove.MoveReplica(ctx, r.cfg.Groups, m.group, m.Drive, to, func() bool { return r.reachable(to) && r.driveSets.Current().Alive(to) }); err != nil {
		return err
	}
	r.cfg.Logger.Info("a metadata replica was rebuilt", "group", m.group, "from", m.Drive, "to", to, "why", m.reason, "took", r.cfg.Now().Sub(begin).Round(time.Millisecond).String())
	return nil
}

// replicaTarget returns the drive for a new replica. If a previous leader already started creating
// a replica on some drive, that drive is preferred. Otherwise the result is a drive selected by
// placement, so that the replica does not have to move again.
func (r *Manager) replicaTarget(g *replica.GroupStatus, from id.Drive) (id.Drive, bool) {
	f := r.driveSets.Current()
	takes := func(d id.Drive) bool { return f.AcceptsReplicas(d) && r.reachable(d) }
	if learner, begun := shardmove.Learner(g); begun && takes(learner) && !slices.Contains(shardmove.Voters(g), learner) {
		return learner, true
	}
	if f.UsesRoles() {
		return f.ReplacementVoter(g, from, takes)
	}
	return shardmove.ReplicaTarget(f.Candidates(takes), g.Group, shardmove.MembersByGroup([]replica.GroupStatus{*g})[g.Group], from)
}
