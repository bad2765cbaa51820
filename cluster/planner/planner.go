package planner

import (
	"slices"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// Action is the kind of a Step.
type Action uint8

// The actions of a step.
const (
	Nothing  Action = iota // the data has reached its goal
	Rebuild                // rebuild the shards in Step.Moves
	Move                   // move the one shard in Step.Moves
	Reencode               // write the shards in Step.To
	Blocked                // see Step.Reason
)

// Reason explains why data is blocked.
type Reason uint8

// The reasons for which data is blocked.
const (
	Unreadable   Reason = iota + 1 // too few shards are left
	Offline                        // a drive that holds or should receive a shard is offline
	TooFewDrives                   // the scheme needs more drives
	NoSpace                        // the drives that could receive a shard are full
	Reclaiming                     // there will be space once the replaced shards have been deleted
)

// Assignment assigns the shard at Index to the drive To.
type Assignment struct {
	Index int
	To    id.Drive
}

// Step is the next thing to do with the shards of a data ID.
type Step struct {
	Action Action
	Reason Reason
	// Urgent is set if the step protects the data or empties a draining drive.
	Urgent bool
	Moves  []Assignment
	To     fanout.Ref // without a generation
	// Pending is set if the data does not have the policy's scheme yet.
	Pending bool
	// Misplaced lists the shards that are known to need a move, in this step or a later one. Goal holds
	// the drives that the data will be on after those moves.
	Misplaced []int
	Goal      []id.Drive
	// Drain is the move off a draining drive that a Rebuild postpones, if there is one.
	Drain []Assignment
}

// SkipRebuild returns the move that s postpones, or s if there is none. It is meant for a rebuild
// that makes no progress, for example because shards are corrupt, which the planner cannot see.
func (s Step) SkipRebuild() Step {
	if s.Drain != nil {
		s.Action, s.Moves, s.Drain = Move, s.Drain, nil
	}
	return s
}

// plan holds what Next knows about one data ID.
type plan struct {
	*Cluster
	ref     fanout.Ref
	pending bool
	// wanted is the goal under the current scheme, and final is the goal under the policy's scheme.
	wanted []id.Drive
	final  fanout.Ref

	// The remaining fields are set by measure.
	now, wantedSpread spread
	tolerates, floor  tolerance // no step may go below floor
}

// Next returns the next step for the data of ref.
func (c *Cluster) Next(ref fanout.Ref) Step {
	p := c.newPlan(ref)
	misplaced := p.misplaced()
	if !p.pending && len(misplaced) == 0 && !slices.ContainsFunc(ref.Drives, func(d id.Drive) bool { return c.drive(d).State == Lost }) {
		return Step{}
	}
	p.measure()
	step := p.choose(misplaced)
	if step.Action == Move && !slices.Contains(misplaced, step.Moves[0].Index) {
		misplaced = append(misplaced, step.Moves[0].Index)
	}
	step.Pending, step.Misplaced, step.Goal = p.pending, misplaced, p.wanted
	return step
}

func (c *Cluster) newPlan(ref fanout.Ref) *plan {
	l := ref.Layout
	p := &plan{Cluster: c, ref: ref, wanted: c.goal(ref.Data, l.Scheme)}
	p.pending = c.policy.Scheme.K > 0 && !c.policy.Accepts(l.Scheme, l.Length) // the scheme is 0+0 until the layout is loaded
	if l.Shards() == 1 && c.drive(ref.Drives[0]).State == Staying {
		p.wanted = ref.Drives
	}
	return p
}

func (p *plan) measure() {
	k := p.ref.Layout.K
	p.now, p.wantedSpread = p.spreadOf(p.ref.Drives), p.spreadOf(p.wanted)
	p.tolerates = p.now.tolerance(k)
	target := p.wantedSpread.tolerance(k)
	if p.pending {
		p.final = p.withScheme(p.policy.SchemeFor(p.ref.Layout.Length))
		p.final.Drives = p.goal(p.ref.Data, p.final.Layout.Scheme)
		target = highest(target, p.toleranceOf(p.final))
	}
	p.floor = lowest(p.tolerates, target)
}

func (p *plan) toleranceOf(ref fanout.Ref) tolerance {
	return p.spreadOf(ref.Drives).tolerance(ref.Layout.K)
}

// misplaced returns the shards on draining drives. Unless the data is going to be rebuilt or
// re-encoded, it also returns the other shards that are not on a drive of the goal.
func (p *plan) misplaced() (shards []int) {
	settled := !p.pending && len(p.Missing(p.ref)) == 0
	for i, d := range p.ref.Drives {
		if p.drive(d).State == Leaving || settled && !slices.Contains(p.wanted, d) {
			shards = append(shards, i)
		}
	}
	return shards
}

// choose tries the steps in the order of the package comment.
func (p *plan) choose(misplaced []int) Step {
	k, online := p.ref.Layout.K, p.countShards(isOnline)
	var rebuilds []Assignment
	if online >= k {
		rebuilds = p.rebuildTargets(p.Missing(p.ref))
	}
	drain, canDrain := p.drain(rebuilds, online > k && len(rebuilds) == 0)
	switch {
	case len(rebuilds) > 0 && canDrain:
		return Step{Action: Rebuild, Urgent: true, Moves: rebuilds, Drain: drain.Moves}
	case len(rebuilds) > 0:
		return Step{Action: Rebuild, Urgent: true, Moves: rebuilds}
	case canDrain:
		return drain
	case p.countShards(func(d *Drive) bool { return d.Online || d.State != Lost }) < k:
		return blocked(Unreadable)
	case online < k:
		return blocked(Offline)
	}
	var direct Step
	if p.pending {
		if direct = p.reencode(); direct.Action == Reencode {
			return direct
		}
	}
	if step, ok := p.spreadOut(); ok {
		return step
	}
	if p.pending {
		return p.approach(direct)
	}
	if step, ok := p.balance(misplaced); ok {
		return step
	}
	return blocked(p.whyNoTarget(misplaced))
}

func blocked(reason Reason) Step { return Step{Action: Blocked, Reason: reason} }

func (p *plan) countShards(match func(*Drive) bool) (n int) {
	for _, d := range p.ref.Drives {
		if match(p.drive(d)) {
			n++
		}
	}
	return n
}

// whyNoTarget returns the reason why no shard can be rebuilt or moved.
func (p *plan) whyNoTarget(misplaced []int) Reason {
	isOffline := func(d id.Drive) bool { return !d.IsZero() && !p.drive(d).Online }
	willHaveRoom := func(name id.Drive) bool {
		d := p.drive(name)
		return !slices.Contains(p.ref.Drives, name) && !p.hasRoom(d) && d.room()+d.Freeing >= p.ref.Layout.ShardLen()
	}
	switch {
	case slices.ContainsFunc(p.wanted, id.Drive.IsZero):
		return TooFewDrives
	case slices.ContainsFunc(p.wanted, isOffline), slices.ContainsFunc(misplaced, func(i int) bool { return isOffline(p.ref.Drives[i]) }):
		return Offline
	case slices.ContainsFunc(p.wanted, willHaveRoom):
		return Reclaiming
	}
	return NoSpace
}
