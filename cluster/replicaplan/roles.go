package replicaplan

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// standbyOfflineTimeout is how long a standby's drive may be offline before the standby is replaced
// by one on another drive. A separate timeout is needed because the offline drive is not marked as
// lost if too few drives remain for its shards.
const standbyOfflineTimeout = 15 * time.Minute

// roleStep is the next membership change for a group with a variable number of replicas.
type roleStep struct {
	done  bool     // the group has the planned members
	drive id.Drive // zero if the group has to wait
	role  replica.Role
}

// managesRoles reports whether nextRoleStep is responsible for a group. Without metadata drives,
// that is the case only until the group has the planned number of voters, all on data drives.
func managesRoles(drives *shardmove.DriveSet, g *replica.GroupStatus) bool {
	if !drives.UsesRoles() {
		return false
	}
	want, dataCopies := drives.DesiredReplicaCounts()
	voters := shardmove.Voters(g)
	return dataCopies > 0 || len(voters) != want ||
		len(shardmove.Standbys(g)) > 0 || slices.ContainsFunc(voters, drives.IsMetadata)
}

// planRoles returns the drives that should hold the voters and standbys of a group. The plan
// includes metadata drives that are offline or full, so that an outage does not move replicas.
func planRoles(drives *shardmove.DriveSet, g *replica.GroupStatus, now time.Time) (voters, standbys []id.Drive) {
	numVoters, dataCopies := drives.DesiredReplicaCounts()
	current, currentStandbys := shardmove.Voters(g), shardmove.Standbys(g)
	return drives.PlanRoles(g, numVoters, dataCopies, func(d id.Drive) bool {
		switch {
		case drives.Disposition(d) != shardmove.Staying:
			return false
		case drives.IsMetadata(d), slices.Contains(current, d):
			return true
		case slices.Contains(currentStandbys, d):
			return drives.Alive(d) || now.Sub(drives.Drive(d).Since) < standbyOfflineTimeout
		}
		return drives.AcceptsReplicas(d)
	})
}

// nextRoleStep returns the next change that brings a group closer to its plan. Replicas are added
// before others are removed, so the number of copies does not drop below the target. Voters change
// only while the group is stable, and not while rebalancing is paused.
func nextRoleStep(drives *shardmove.DriveSet, g *replica.GroupStatus, now time.Time) roleStep {
	if g.Joint {
		return roleStep{}
	}
	voters, standbys := shardmove.Voters(g), shardmove.Standbys(g)
	wantVoters, wantStandbys := planRoles(drives, g, now)
	if len(wantVoters) == 0 {
		return roleStep{}
	}
	for _, m := range g.Members {
		if m.Standby && (m.Lost || drives.Disposition(m.Drive) == shardmove.Lost) {
			return roleStep{drive: m.Drive, role: replica.NoRole}
		}
	}
	if absent := without(wantStandbys, standbys, voters); len(absent) > 0 {
		return roleStep{drive: absent[0], role: replica.Standby}
	}
	missing, surplus := without(wantVoters, voters), without(voters, wantVoters)
	if len(missing)+len(surplus) > 0 && (!g.Stable() || drives.View.Settings.GetRebalancePaused()) {
		return roleStep{}
	}
	// While drives are offline or full, the plan can have fewer voters than the target. Wait for
	// the drives instead of settling on that number.
	target, _ := drives.DesiredReplicaCounts()
	short := len(wantVoters) < target
	if short && len(voters) == 1 && len(wantVoters) < 3 {
		return roleStep{}
	}
	// A group with two voters becomes unavailable if either fails. A single voter therefore copies
	// its state to two future voters before it promotes the first of them.
	uncopied := slices.DeleteFunc(slices.Clone(missing), func(d id.Drive) bool { return isCurrentStandby(g, d) })
	copied := without(missing, uncopied)
	if i := slices.IndexFunc(uncopied, drives.AcceptsReplicas); i >= 0 && len(voters) == 1 && len(missing) > 1 && len(copied) < 2 {
		return roleStep{drive: uncopied[i], role: replica.Standby}
	}
	for _, d := range slices.Concat(copied, uncopied) {
		if drives.AcceptsReplicas(d) || drives.Alive(d) && slices.Contains(standbys, d) {
			return roleStep{drive: d, role: replica.Voter}
		}
	}
	catchingUp := func(m replica.MemberStatus) bool {
		return m.Standby && slices.Contains(wantStandbys, m.Drive) && drives.Alive(m.Drive) && !m.IsCaughtUpStandby()
	}
	if len(missing) > 0 || short && len(voters) <= target || slices.ContainsFunc(g.Members, catchingUp) {
		return roleStep{}
	}
	// The leader is the last voter to change, because it has to transfer leadership first.
	switch next := slices.Concat(without(surplus, []id.Drive{g.Leader}), surplus, without(standbys, wantStandbys)); {
	case len(next) == 0:
		return roleStep{done: true}
	case slices.Contains(wantStandbys, next[0]):
		return roleStep{drive: next[0], role: replica.Standby}
	default:
		return roleStep{drive: next[0], role: replica.NoRole}
	}
}

func isCurrentStandby(g *replica.GroupStatus, d id.Drive) bool {
	return slices.ContainsFunc(g.Members, func(m replica.MemberStatus) bool { return m.Drive == d && m.IsCaughtUpStandby() })
}

// without returns the drives that are in none of the excluded lists.
func without(drives []id.Drive, excluded ...[]id.Drive) []id.Drive {
	all := slices.Concat(excluded...)
	return slices.DeleteFunc(slices.Clone(drives), func(d id.Drive) bool { return slices.Contains(all, d) })
}

// maxConcurrentRoleChanges is the maximum number of groups whose membership changes concurrently.
// Each change waits for several Raft ticks, regardless of the size of the group.
const maxConcurrentRoleChanges = 4

// balanceAllRoles calls balanceRoles for each group. It reports whether it made any change, and
// returns the number of groups that did not have the planned members.
func (r *Manager) balanceAllRoles(ctx context.Context, groups []*replica.GroupStatus) (changed bool, unbalanced int64) {
	var tasks errgroup.Group
	var changes, left atomic.Int64
	tasks.SetLimit(maxConcurrentRoleChanges)
	for _, g := range groups {
		tasks.Go(func() error {
			changed, done := r.balanceRoles(ctx, r.driveSets.Current(), g)
			if !done {
				left.Add(1)
			}
			if changed {
				changes.Add(1)
				r.rebalanceIfVotersEven(ctx, g.Group)
			}
			return nil
		})
	}
	_ = tasks.Wait() // the tasks return no errors
	return changes.Load() > 0, left.Load()
}

// rebalanceIfVotersEven immediately applies a group's next membership change if the group has an
// even number of voters. An even number enlarges the quorum without improving fault tolerance.
func (r *Manager) rebalanceIfVotersEven(ctx context.Context, group uint32) {
	for _, g := range r.cfg.Groups.Status(ctx).Groups {
		if n := len(shardmove.Voters(&g)); g.Group == group && n > 0 && n%2 == 0 && r.leads(group) {
			r.balanceRoles(ctx, r.driveSets.Current(), &g)
		}
	}
}

// balanceRoles makes at most one change to the members of a group. It reports whether it made a
// change, and whether the group already had the planned members.
func (r *Manager) balanceRoles(ctx context.Context, drives *shardmove.DriveSet, g *replica.GroupStatus) (changed, done bool) {
	step := nextRoleStep(drives, g, r.cfg.Now())
	if step.drive.IsZero() {
		return false, step.done
	}
	ctx, cancel := shardmove.WithTargetHealth(ctx, func() bool { return step.role == replica.NoRole || r.driveSets.Current().Alive(step.drive) })
	defer cancel()
	if err := r.cfg.SetRole(ctx, g.Group, step.drive, step.role); err != nil {
		// after a leader change, the new leader takes over
		if ctx.Err() == nil && !kind.Is(err, kind.NotLeader) {
			r.cfg.Logger.Warn("cannot change the role of a metadata replica; will retry", "group", g.Group, "drive", step.drive, "role", step.role.String(), "error", err)
		}
		return false, false
	}
	if step.role == replica.Voter {
		r.mu.Lock()
		r.progress.MovedReplicas++
		r.mu.Unlock()
	}
	r.cfg.Logger.Info("changed the role of a metadata replica", "group", g.Group, "drive", step.drive, "role", step.role.String())
	return true, false
}
