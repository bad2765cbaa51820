package replicaplan

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// Minimum difference between the replica counts of the source and the target drive, for a move
// between two drives that both stay in the cluster. A new move must improve the balance, but a
// resumed move may leave it unchanged.
const (
	minGainToStart  = 2
	minGainToResume = 1
)

func (r *Manager) balanceLoop(ctx context.Context) {
	var next time.Time
	failures := 0
	debounce := shardmove.Debouncer{}
	var led []uint32
	var schemeSet time.Time
	for wait.Sleep(ctx, r.cfg.pollInterval) == nil {
		before := led
		led = r.ledGroups()
		// If this node has become the leader of another group, check the replicas immediately. The
		// previous leader may have stepped down so that its own replica can be moved, or it may
		// have failed during a move.
		if !isSubset(led, before) {
			next, failures = time.Time{}, 0
		}
		if at := r.driveSets.Current().View.SchemeSet; !at.Equal(schemeSet) { // the number of voters may have to change
			schemeSet, next, failures = at, time.Time{}, 0
		}
		key, ok := r.pollDebouncer(&debounce)
		if !ok || !debounce.Changed && r.cfg.Now().Before(next) {
			continue
		}
		debounce.Changed = false
		switch moved, left := r.balanceReplicas(ctx, key); {
		case moved: // a move may enable further moves, so check again without delay
			next, failures = time.Time{}, 0
		case left:
			failures++
			next = r.cfg.Now().Add(wait.Backoff(failures, r.cfg.pollInterval, drainCheckInterval))
		case r.driveSets.Current().UsesRoles(): // repair does not replace lost standbys
			next, failures = r.cfg.Now().Add(drainCheckInterval), 0
		default:
			next, failures = r.cfg.Now().Add(maxRetryInterval), 0
		}
	}
}

// replicaCounts holds the number of metadata replicas on each drive.
type replicaCounts struct {
	counts   map[id.Drive]int
	complete bool // all groups responded; otherwise counts is unreliable
}

func (r *Manager) countReplicas(ctx context.Context) *replicaCounts {
	s := &replicaCounts{counts: map[id.Drive]int{}}
	members := r.cfg.Members(ctx)
	for _, drives := range members {
		for _, d := range drives {
			s.counts[d]++
		}
	}
	s.complete = len(members) == int(r.cfg.NumGroups())+1
	return s
}

// balanceReplicas moves at most one replica of each group that this node leads. It reports whether
// any replica moved and whether work remains.
func (r *Manager) balanceReplicas(ctx context.Context, key shardmove.Fingerprint) (moved, pending bool) {
	current := r.countReplicas(ctx)
	groups := r.cfg.Groups.Status(ctx).Groups
	groups = slices.DeleteFunc(groups, func(g replica.GroupStatus) bool { return !r.leads(g.Group) || len(g.Members) == 0 })
	r.countDrainingReplicas(r.driveSets.Current(), groups)
	coverage, unbalanced := surveyCoverage{key: key}, int64(0)
	var managed []*replica.GroupStatus // the groups whose number of replicas can change
	for i := range groups {
		if ctx.Err() != nil {
			return moved, true
		}
		f, group := r.driveSets.Current(), groups[i].Group
		coverage.groups = append(coverage.groups, group)
		if managesRoles(f, &groups[i]) {
			managed = append(managed, &groups[i])
			continue
		}
		step := nextReplicaStep(f, &groups[i], current, r.acceptsShardsFunc(f))
		if step.balanced {
			continue
		}
		unbalanced++
		if r.paused() || !r.leads(group) || step.to.IsZero() || r.moveReplica(ctx, group, step.from, step.to) != nil {
			continue
		}
		moved, current = true, r.countReplicas(ctx) // other nodes may have moved replicas in the meantime
	}
	changed, left := r.balanceAllRoles(ctx, managed)
	moved, unbalanced = moved || changed, unbalanced+left
	r.mu.Lock()
	r.replicaCoverage, r.progress.LeftReplicas = coverage, unbalanced
	r.mu.Unlock()
	return moved, unbalanced > 0
}

// countDrainingReplicas records the number of replicas on each draining drive.
func (r *Manager) countDrainingReplicas(drives *shardmove.DriveSet, groups []replica.GroupStatus) {
	leaving := map[id.Drive]int64{}
	for _, g := range groups {
		for _, m := range g.Members {
			if drives.Disposition(m.Drive) == shardmove.Leaving {
				leaving[m.Drive]++
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replicasLeft = leaving
}

// replicaStep is the next action needed to balance a group's replicas.
type replicaStep struct {
	balanced bool     // no action is needed
	from, to id.Drive // the replica to move; to is zero if no target is available
}

// nextReplicaStep returns the next action for a group. If a previous leader started a move that is
// still beneficial, the action is to resume that move.
func nextReplicaStep(drives *shardmove.DriveSet, g *replica.GroupStatus, counts *replicaCounts, accepts func(id.Drive) bool) replicaStep {
	var s replicaStep
	learner, begun := shardmove.Learner(g)
	switch {
	case g.Joint: // wait for the membership change to finish
	case !g.Stable(): // Wait until the group recovers or is repaired. A move may be needed afterwards.
		from, _ := chooseReplicaMove(drives, g, counts, minGainToStart, accepts)
		s.balanced = from.IsZero() && !begun
	case begun:
		s.from, s.to = chooseReplicaMove(drives, g, counts, minGainToResume, func(d id.Drive) bool { return d == learner && accepts(d) })
		if s.to.IsZero() { // the started move is no longer useful, so look for another
			s.from, s.to = chooseReplicaMove(drives, g, counts, minGainToStart, accepts)
		}
	default:
		s.from, s.to = chooseReplicaMove(drives, g, counts, minGainToStart, accepts)
		s.balanced = s.from.IsZero()
	}
	return s
}

func (r *Manager) moveReplica(ctx context.Context, group uint32, from, to id.Drive) error {
	begin := r.cfg.Now()
	if err := shardmove.MoveReplica(ctx, r.cfg.Groups, group, from, to, func() bool { return r.acceptsShardsFunc(r.driveSets.Current())(to) }); err != nil {
		// after a leader change, the new leader takes over the move
		if ctx.Err() == nil && !kind.Is(err, kind.NotLeader) {
			r.cfg.Logger.Warn("cannot move a metadata replica; will retry", "group", group, "from", from, "to", to, "error", err)
		}
		return err
	}
	r.mu.Lock()
	r.progress.MovedReplicas++
	if r.replicasLeft[from]--; r.replicasLeft[from] <= 0 {
		delete(r.replicasLeft, from)
	}
	r.mu.Unlock()
	r.cfg.Logger.Info("a metadata replica was moved", "group", group, "from", from, "to", to, "took", r.cfg.Now().Sub(begin).Round(time.Millisecond).String())
	return nil
}

// chooseReplicaMove returns the source and target drives for a group's next replica move. The
// source is zero if no replica should move, and the target is zero if no drive is currently
// available. Learners are not counted.
func chooseReplicaMove(drives *shardmove.DriveSet, g *replica.GroupStatus, counts *replicaCounts, minGain int, accepts func(id.Drive) bool) (from, to id.Drive) {
	members := shardmove.Voters(g)
	learner, _ := shardmove.Learner(g)
	count := func(d id.Drive) int {
		if d == learner {
			return counts.counts[d] - 1
		}
		return counts.counts[d]
	}
	stay := drives.Candidates(func(d id.Drive) bool { return drives.Disposition(d) == shardmove.Staying })
	for _, d := range members {
		if drives.Disposition(d) == shardmove.Leaving {
			fit := drives.Candidates(func(d id.Drive) bool { return drives.Disposition(d) == shardmove.Staying && accepts(d) })
			to, _ = shardmove.ReplicaTarget(fit, g.Group, members, d)
			return d, to
		}
	}
	if len(members) == 1 { // Spreading single replicas would make the cluster depend on more drives.
		return from, to
	}
	wanted := placement.Replicas(stay, g.Group, len(members))
	dist := shardmove.CrowdingScorer(stay)
	before := dist(members)
	type choice struct{ spread, gain int }
	best := choice{spread: before}
	for _, x := range members {
		if slices.Contains(wanted, x) || drives.Disposition(x) != shardmove.Staying {
			continue
		}
		for _, y := range wanted {
			if slices.Contains(members, y) || !accepts(y) {
				continue
			}
			after := slices.Clone(members)
			after[slices.Index(after, x)] = y
			c := choice{dist(after), count(x) - count(y)}
			if c.spread > before || c.spread == before && (c.gain < minGain || !counts.complete) {
				continue
			}
			if from.IsZero() || c.spread < best.spread || c.spread == best.spread && c.gain > best.gain {
				from, to, best = x, y, c
			}
		}
	}
	return from, to
}
