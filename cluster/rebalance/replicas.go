package rebalance

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/replica"
)

// A replica moves between two staying drives only if the source has at least this many more
// replicas than the target. A new move must improve the balance, whereas a resumed move only must
// not worsen it.
const (
	minGainToStart  = 2
	minGainToResume = 1
)

func (b *Rebalancer) replicaLoop(ctx context.Context) {
	var next time.Time
	failures := 0
	debounce := debouncer{}
	var led []uint32
	for wait.Sleep(ctx, b.cfg.pollInterval) == nil {
		before := led
		led = b.ledGroupsFrom(meta.SystemGroup)
		// If this node has become the leader of another group, check immediately. The previous
		// leader may have transferred leadership so that its own replica can move, or may have
		// failed during a move.
		if !isSubset(led, before) {
			next, failures = time.Time{}, 0
		}
		key, ok := debounce.poll(b)
		if !ok || !debounce.changed && b.cfg.Now().Before(next) {
			continue
		}
		debounce.changed = false
		switch moved, left := b.balanceReplicas(ctx, key); {
		case moved: // a move may enable further moves, so check again without delay
			next, failures = time.Time{}, 0
		case left:
			failures++
			next = b.cfg.Now().Add(wait.Backoff(failures, b.cfg.pollInterval, drainCheckInterval))
		default:
			next, failures = b.cfg.Now().Add(maxRetryInterval), 0
		}
	}
}

// replicaCounts holds the number of metadata replicas on each drive.
type replicaCounts struct {
	counts   map[id.Drive]int
	complete bool // all groups responded; otherwise counts is unreliable
}

func (b *Rebalancer) countReplicas(ctx context.Context) *replicaCounts {
	s := &replicaCounts{counts: map[id.Drive]int{}}
	members := b.cfg.Members(ctx)
	for _, drives := range members {
		for _, d := range drives {
			s.counts[d]++
		}
	}
	s.complete = len(members) == int(b.cfg.Metadata.Groups())+1
	return s
}

// balanceReplicas moves at most one replica of each group that this node leads. It reports whether
// any replica moved and whether work remains.
func (b *Rebalancer) balanceReplicas(ctx context.Context, key fingerprint) (moved, pending bool) {
	current := b.countReplicas(ctx)
	groups := b.cfg.Groups.Status(ctx).Groups
	groups = slices.DeleteFunc(groups, func(g replica.GroupStatus) bool { return !b.leads(g.Group) || len(g.Members) == 0 })
	b.countDrainingReplicas(b.driveSets.Current(), groups)
	coverage, unbalanced := surveyCoverage{key: key}, int64(0)
	for i := range groups {
		if ctx.Err() != nil {
			return moved, true
		}
		f, group := b.driveSets.Current(), groups[i].Group
		step := nextReplicaStep(f, &groups[i], current, b.acceptsShardsFunc(f))
		coverage.groups = append(coverage.groups, group)
		if step.balanced {
			continue
		}
		unbalanced++
		if b.paused() || !b.leads(group) || step.to.IsZero() || b.moveReplica(ctx, group, step.from, step.to) != nil {
			continue
		}
		moved, current = true, b.countReplicas(ctx) // other nodes may have moved replicas in the meantime
	}
	b.mu.Lock()
	b.replicaCoverage, b.progress.LeftReplicas = coverage, unbalanced
	b.mu.Unlock()
	return moved, unbalanced > 0
}

// countDrainingReplicas records the number of replicas on each draining drive.
func (b *Rebalancer) countDrainingReplicas(f *shardmove.DriveSet, groups []replica.GroupStatus) {
	leaving := map[id.Drive]int64{}
	for _, g := range groups {
		for _, m := range g.Members {
			if f.Disposition(m.Drive) == shardmove.Leaving {
				leaving[m.Drive]++
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replicasLeft = leaving
}

// replicaStep is the next action needed to balance a group's replicas.
type replicaStep struct {
	balanced bool     // no action is needed
	from, to id.Drive // the replica to move; to is zero if no target is available
}

// nextReplicaStep returns the next action for a group. It resumes a move started by a previous
// leader if the move is still beneficial.
func nextReplicaStep(f *shardmove.DriveSet, g *replica.GroupStatus, current *replicaCounts, accepts func(id.Drive) bool) replicaStep {
	var s replicaStep
	learner, begun := shardmove.Learner(g)
	switch {
	case g.Joint: // wait for the membership change to finish
	case !g.Stable(): // Wait until the group recovers or is repaired. A move may be needed afterwards.
		from, _ := chooseReplicaMove(f, g, current, minGainToStart, accepts)
		s.balanced = from.IsZero() && !begun
	case begun:
		s.from, s.to = chooseReplicaMove(f, g, current, minGainToResume, func(d id.Drive) bool { return d == learner && accepts(d) })
		if s.to.IsZero() { // the started move is no longer useful, so look for another
			s.from, s.to = chooseReplicaMove(f, g, current, minGainToStart, accepts)
		}
	default:
		s.from, s.to = chooseReplicaMove(f, g, current, minGainToStart, accepts)
		s.balanced = s.from.IsZero()
	}
	return s
}

func (b *Rebalancer) moveReplica(ctx context.Context, group uint32, from, to id.Drive) error {
	begin := b.cfg.Now()
	if err := shardmove.MoveReplica(ctx, b.cfg.Groups, group, from, to, func() bool { return b.acceptsShardsFunc(b.driveSets.Current())(to) }); err != nil {
		// after a leader change, the new leader takes over the move
		if ctx.Err() == nil && !kind.Is(err, kind.NotLeader) {
			b.cfg.Logger.Warn("cannot move a metadata replica yet; retrying", "group", group, "from", from, "to", to, "error", err)
		}
		return err
	}
	b.mu.Lock()
	b.progress.MovedReplicas++
	if b.replicasLeft[from]--; b.replicasLeft[from] <= 0 {
		delete(b.replicasLeft, from)
	}
	b.mu.Unlock()
	b.cfg.Logger.Info("a metadata replica was moved", "group", group, "from", from, "to", to, "took", b.cfg.Now().Sub(begin).Round(time.Millisecond).String())
	return nil
}

// chooseReplicaMove returns the source and target drives for a group's next replica move. The
// source is zero if no replica should move, and the target is zero if no drive is currently
// available. Learners are not counted.
func chooseReplicaMove(f *shardmove.DriveSet, g *replica.GroupStatus, current *replicaCounts, minGain int, accepts func(id.Drive) bool) (from, to id.Drive) {
	members := shardmove.Voters(g)
	learner, _ := shardmove.Learner(g)
	count := func(d id.Drive) int {
		if d == learner {
			return current.counts[d] - 1
		}
		return current.counts[d]
	}
	stay := f.Candidates(func(d id.Drive) bool { return f.Disposition(d) == shardmove.Staying })
	for _, d := range members {
		if f.Disposition(d) == shardmove.Leaving {
			fit := f.Candidates(func(d id.Drive) bool { return f.Disposition(d) == shardmove.Staying && accepts(d) })
			to, _ = shardmove.ReplicaTarget(fit, g.Group, members, d)
			return d, to
		}
	}
	wanted := placement.Replicas(stay, g.Group, len(members))
	dist := shardmove.CrowdingScorer(stay)
	before := dist(members)
	type choice struct{ spread, gain int }
	best := choice{spread: before}
	for _, x := range members {
		if slices.Contains(wanted, x) || f.Disposition(x) != shardmove.Staying {
			continue
		}
		for _, y := range wanted {
			if slices.Contains(members, y) || !accepts(y) {
				continue
			}
			after := slices.Clone(members)
			after[slices.Index(after, x)] = y
			c := choice{dist(after), count(x) - count(y)}
			if c.spread > before || c.spread == before && (c.gain < minGain || !current.complete) {
				continue
			}
			if from.IsZero() || c.spread < best.spread || c.spread == best.spread && c.gain > best.gain {
				from, to, best = x, y, c
			}
		}
	}
	return from, to
}
