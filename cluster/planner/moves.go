package planner

import (
	"slices"

	"holdfast/cluster/placement"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// cost ranks the targets for a shard. The elements are compared in order, and lower is better.
type cost [3]int

// target is a drive for a shard, and the spread that the data would then have.
type target struct {
	drive  id.Drive // zero if there is none
	excess int
	cost   cost
}

func (t target) beats(other target) bool {
	return !t.drive.IsZero() && (other.drive.IsZero() || slices.Compare(t.cost[:], other.cost[:]) < 0)
}

// bestTarget returns the best drive for shard i among those that are eligible, hold none of the shards
// on drives, and keep the tolerance at or above floor. It prefers the widest spread, then drives that
// keep their margin, and then the drives of the goal.
func (p *plan) bestTarget(drives []id.Drive, i int, floor tolerance, eligible func(*Drive) bool) (best target) {
	type domain struct {
		node id.Node
		zone string
	}
	type outcome struct {
		excess int
		safe   bool
	}
	outcomes := map[domain]outcome{}
	var ties []placement.Candidate
	for n := range p.drives {
		d := &p.drives[n]
		if !d.isTarget() || len(drives) == 1 && !d.Unprotected || !eligible(d) || slices.Contains(drives, d.ID) {
			continue
		}
		o, known := outcomes[domain{d.Node, d.Zone}]
		if !known {
			after := p.spreadOf(withDrive(drives, i, d.ID))
			o = outcome{after.excess(p.wantedSpread), after.tolerance(p.ref.Layout.K).covers(floor)}
			outcomes[domain{d.Node, d.Zone}] = o
		}
		t := target{d.ID, o.excess, cost{o.excess, oneIf(!p.hasRoom(d)), oneIf(!slices.Contains(p.wanted, d.ID))}}
		if !o.safe || best.beats(t) {
			continue
		}
		if t.beats(best) {
			best, ties = t, ties[:0]
		}
		ties = append(ties, placement.Candidate{ID: d.ID, Weight: d.Weight, Healthy: true})
	}
	if len(ties) > 1 {
		chosen, _ := placement.Choose(ties, p.ref.Data, 1, 0)
		best.drive = chosen[0]
	}
	return best
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// hasRoom reports whether a shard of the data can move to d.
func (p *plan) hasRoom(d *Drive) bool { return d.room() >= p.ref.Layout.ShardLen() }

// RebuildTargets chooses drives for the given shards, which are missing or corrupt. It omits the
// shards that no drive can receive.
func (c *Cluster) RebuildTargets(ref fanout.Ref, bad []int) []Assignment {
	if len(bad) == 0 {
		return nil
	}
	p := c.newPlan(ref)
	p.measure()
	return p.rebuildTargets(bad)
}

// rebuildTargets prefers a shard's own drive. If that drive is full or draining, it is the last resort.
func (p *plan) rebuildTargets(bad []int) (moves []Assignment) {
	drives := p.ref.Drives
	fits := func(d *Drive) bool { return d.Free >= p.ref.Layout.ShardLen() }
	for _, i := range bad {
		own := p.drive(drives[i])
		to := own.ID
		if !own.isTarget() || !fits(own) {
			to = p.bestTarget(drives, i, tolerance{-1, -1, -1}, fits).drive
		}
		if to.IsZero() && own.Online && own.State != Lost {
			to = own.ID
		}
		if !to.IsZero() && !slices.ContainsFunc(moves, func(m Assignment) bool { return m.To == to }) {
			moves, drives = append(moves, Assignment{i, to}), withDrive(drives, i, to)
		}
	}
	return moves
}

// bestMove returns the best move of a shard from a drive that matches from to one that matches to. It
// fails unless the excess of the result is at most maxExcess.
func (p *plan) bestMove(from func(*Drive) bool, to func(source, d *Drive) bool, maxExcess int, urgent bool) (Step, bool) {
	var best target
	var index int
	for i, name := range p.ref.Drives {
		source := p.drive(name)
		if source.State == Lost || !from(source) {
			continue
		}
		t := p.bestTarget(p.ref.Drives, i, p.floor, func(d *Drive) bool { return p.hasRoom(d) && to(source, d) })
		t.cost[2] += oneIf(slices.Contains(p.wanted, name)) // the shard would have to move back
		if t.excess <= maxExcess && t.beats(best) {
			best, index = t, i
		}
	}
	return Step{Action: Move, Urgent: urgent, Moves: []Assignment{{index, best.drive}}}, !best.drive.IsZero()
}

func anyDrive(_, _ *Drive) bool { return true }
func isOnline(d *Drive) bool    { return d.Online }

// drain moves a shard off a draining drive, to a drive that none of the rebuilds needs. A copy
// needs no other shard, so the data does not have to be readable.
//
// If the drive is offline, the move has to rebuild the shard from more than k others. Such a move
// needs canRebuild, and comes last, so that its failure delays no copy. All other moves wait for
// their source, because copying is cheaper.
func (p *plan) drain(rebuilds []Assignment, canRebuild bool) (Step, bool) {
	const unlimited = 1 << 30
	to := func(_, d *Drive) bool {
		return !slices.ContainsFunc(rebuilds, func(a Assignment) bool { return a.To == d.ID })
	}
	step, ok := p.bestMove(func(d *Drive) bool { return isLeaving(d) && d.Online }, to, unlimited, true)
	if !ok && canRebuild {
		return p.bestMove(isLeaving, to, unlimited, true)
	}
	return step, ok
}

// spreadOut makes a move toward the tolerance of the goal, even if the goal's own drives are unavailable.
func (p *plan) spreadOut() (Step, bool) {
	if p.tolerates.covers(p.wantedSpread.tolerance(p.ref.Layout.K)) {
		return Step{}, false
	}
	return p.bestMove(isOnline, anyDrive, p.now.excess(p.wantedSpread)-1, true)
}

// balance moves a misplaced shard to a drive of the goal.
func (p *plan) balance(misplaced []int) (Step, bool) {
	from := func(d *Drive) bool { return d.Online && slices.Contains(misplaced, slices.Index(p.ref.Drives, d.ID)) }
	return p.bestMove(from, func(_, d *Drive) bool { return slices.Contains(p.wanted, d.ID) }, p.now.excess(p.wantedSpread), false)
}

// makeRoom moves a shard off a drive that has no space for a shard of the final scheme. The target must
// keep enough space for such a shard, and at least as much as the source will have. These moves therefore
// only even out the free space, and are never undone.
func (p *plan) makeRoom() (Step, bool) {
	need := p.final.Layout.ShardLen()
	from := func(d *Drive) bool { return d.Online && d.ampleRoom() < need }
	size := p.ref.Layout.ShardLen()
	to := func(source, d *Drive) bool { return d.room()-size >= max(need, source.room()+source.Freeing+size) }
	return p.bestMove(from, to, p.now.excess(p.wantedSpread), false)
}
