package repair

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/upkeep"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// Groups are the metadata groups as those who run them see them.
type Groups interface {
	upkeep.Groups
	// Led is the term in which a group is led here, and the index of the last log entry whose effects it has; zeros if it is not.
	Led(group uint32) (term, applied uint64)
}

// reopenPatience is how long the replicas of a drive that is out wait for it: its node opens it again if its tables or its log were damaged.
// Were they moved meanwhile, the drive would come back to groups that have changed their members for nothing.
const reopenPatience = time.Minute

// missingReplica is a member that takes no part, or whose drive was given up: a drive whose disk hangs answers still.
type missingReplica struct {
	replica.MemberStatus
	group uint32
	why   string
}

// member names one for good: raft IDs are never used again.
type member struct {
	group  uint32
	raftID uint64
}

func (r *Repairer) replicaLoop(ctx context.Context) {
	since := map[member]time.Time{} // when it was first found missing
	for wait(ctx, interval, nil) {
		r.lookAtReplicas(ctx, since)
	}
}

// lookAtReplicas gives missing replicas of the groups led here a drive. One at a time: a group's
// members change one at a time anyway, and each new replica is a snapshot on its way.
func (r *Repairer) lookAtReplicas(ctx context.Context, since map[member]time.Time) {
	missing := r.missingReplicas(ctx)
	before, now := maps.Clone(since), r.cfg.Now()
	clear(since)
	r.markAbandonedDrives(ctx, missing)
	for _, m := range missing {
		key := member{m.group, m.RaftID}
		since[key] = cmp.Or(before[key], now)
		if r.stays(m.Drive, since[key], m.Lost) {
			continue
		}
		if err := r.moveReplica(ctx, m); err != nil && ctx.Err() == nil {
			r.cfg.Logger.Warn("cannot move a metadata replica yet; retrying", "group", m.group, "drive", m.Drive, "error", err)
		}
	}
}

// markAbandonedDrives marks the drives that an operator abandoned in a forced quorum recovery as
// lost, so that their shards and their replicas of other groups are rebuilt without a delay.
func (r *Repairer) markAbandonedDrives(ctx context.Context, missing []missingReplica) {
	f, seen := r.fleet(), map[id.Drive]bool{}
	for _, m := range missing {
		d := f.Drive(m.Drive)
		if !m.Abandoned || d == nil || seen[d.ID] || f.Alive(d.ID) || f.Fate(d.ID) == upkeep.Lost {
			continue
		}
		seen[d.ID] = true
		err := upkeep.SetState(ctx, r.cfg.Metadata, r.cfg.Now().UnixMilli(), d.ID, d.State == metapb.Drive_DRAINING, metapb.Drive_GONE, d.State)
		if err == nil {
			r.cfg.Logger.Warn("an operator declared a drive lost; rebuilding its data on other drives", "drive", d.ID, "path", d.Status.Path)
			r.Kick()
		} else if !kind.Is(err, kind.Conflict) {
			r.cfg.Logger.Debug("cannot mark a drive as lost; retrying", "drive", d.ID, "error", err)
			return
		}
	}
}

func (r *Repairer) missingReplicas(ctx context.Context) (missing []missingReplica) {
	f := r.fleet()
	for _, g := range r.cfg.Groups.Status(ctx).Groups {
		for _, m := range g.Members {
			why := m.Missing()
			if why == "" && f.Fate(m.Drive) == upkeep.Lost {
				why = "the drive was given up"
			}
			if m.Voter && why != "" {
				missing = append(missing, missingReplica{m, g.Group, why})
			}
		}
	}
	return missing
}

// stays reports whether a drive that is just not there may still come back with its replica.
func (r *Repairer) stays(d id.Drive, since time.Time, lost bool) bool {
	waited := r.cfg.Now().Sub(since)
	f := r.fleet()
	v := f.Drive(d)
	switch {
	case f.Fate(d) == upkeep.Lost, lost:
		return false
	case v != nil && v.Local, v != nil && v.Status.Out && nodeAlive(f, v.Node):
		return waited < reopenPatience // an error took it out
	case f.Alive(d): // busy, or its messages do not come through: rebuilding would not help
		return waited < r.repairAfter()
	}
	return r.awayFor(d) < r.repairAfter()
}

func nodeAlive(f *upkeep.Fleet, n id.Node) bool {
	return slices.ContainsFunc(f.View.Nodes, func(v cluster.NodeView) bool { return v.ID == n && v.Alive })
}

// moveReplica gives a missing replica a drive: its own where that is well, else one that has none of
// the group.
func (r *Repairer) moveReplica(ctx context.Context, m missingReplica) error {
	groups, to := r.cfg.Groups.Status(ctx).Groups, m.Drive
	i := slices.IndexFunc(groups, func(g replica.GroupStatus) bool { return g.Group == m.group })
	if i < 0 || len(groups[i].Members) == 0 {
		return nil // it is led elsewhere by now
	}
	there := slices.DeleteFunc(upkeep.Voters(&groups[i]), func(d id.Drive) bool { return d != to }) // two, by a mistake of 0.2.0: only one can live
	if f := r.fleet(); len(there) > 1 || !r.reachable(to) || f.Fate(to) != upkeep.Stays || !f.Alive(to) {
		var ok bool
		if to, ok = r.replicaTarget(&groups[i], to); !ok {
			return nil // every healthy drive has one; a new drive will take it
		}
	}
	begin := r.cfg.Now()
	if err := upkeep.MoveReplica(ctx, r.cfg.Groups, m.group, m.Drive, to, func() bool { return r.reachable(to) && r.fleet().Alive(to) }); err != nil {
		return err
	}
	r.cfg.Logger.Info("a metadata replica was rebuilt", "group", m.group, "from", m.Drive, "to", to, "why", m.why, "took", r.cfg.Now().Sub(begin).Round(time.Millisecond).String())
	return nil
}

// replicaTarget is the drive for a replica that is not a member yet: where another leader has begun to
// make one, or where placement would have one, so that it need not move again.
func (r *Repairer) replicaTarget(g *replica.GroupStatus, from id.Drive) (id.Drive, bool) {
	f := r.fleet()
	takes := func(d id.Drive) bool { return f.Takes(d) && r.reachable(d) }
	if learner, begun := upkeep.Learner(g); begun && takes(learner) && !slices.Contains(upkeep.Voters(g), learner) {
		return learner, true
	}
	return upkeep.ReplicaTarget(f.Candidates(takes), g.Group, upkeep.MembersOf([]replica.GroupStatus{*g})[g.Group], from)
}
