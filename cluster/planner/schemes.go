package planner

import (
	"slices"

	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// withScheme returns the reference that the data would have with scheme s, without its drives.
func (p *plan) withScheme(s erasure.Scheme) fanout.Ref {
	return fanout.Ref{Data: p.ref.Data, Layout: erasure.Layout{Scheme: s, BlockLen: erasure.LongBlockLen(s.K), Length: p.ref.Layout.Length}}
}

// reencode returns the step that gives the data the policy's scheme, or the reason why that is not
// possible. It finds a substitute for a full drive, but waits for an offline one.
func (p *plan) reencode() Step {
	if slices.ContainsFunc(p.final.Drives, id.Drive.IsZero) {
		return blocked(TooFewDrives)
	}
	if p.hasOfflineShard() || slices.ContainsFunc(p.final.Drives, func(d id.Drive) bool { return !p.drive(d).Online }) {
		return blocked(Offline)
	}
	floor := lowest(p.tolerates, p.toleranceOf(p.final))
	if to, ok := p.place(p.final.Layout.Scheme, floor, (*Drive).room); ok {
		return Step{Action: Reencode, To: to, Urgent: !p.tolerates.covers(p.toleranceOf(to)) || p.countShards(isLeaving) > 0}
	}
	if p.fitsFinal(func(d *Drive) int64 { return d.room() + d.Freeing }) {
		return blocked(Reclaiming)
	}
	return blocked(NoSpace)
}

// fitsFinal reports whether the data could get the policy's scheme if the drives had the given space.
func (p *plan) fitsFinal(space func(*Drive) int64) bool {
	_, ok := p.place(p.final.Layout.Scheme, lowest(p.tolerates, p.toleranceOf(p.final)), space)
	return ok
}

// ampleRoom returns the room that d has, or will have beyond a second margin once the replaced shards
// have been deleted. Deletion takes a minute, so freeing space for one object at a time would be slow.
func (d *Drive) ampleRoom() int64 { return d.room() + max(0, d.Freeing-d.Margin) }

func isLeaving(d *Drive) bool { return d.State == Leaving }

// hasOfflineShard reports whether a shard that may come back is offline. Re-encoding waits for it,
// because it compares all shards.
func (p *plan) hasOfflineShard() bool {
	return p.countShards(func(d *Drive) bool { return d.State != Lost && !d.Online }) > 0
}

// place chooses drives with enough space for the shards of scheme s. It fails if there are too few, or
// if the tolerance would be below floor.
func (p *plan) place(s erasure.Scheme, floor tolerance, space func(*Drive) int64) (to fanout.Ref, ok bool) {
	to = p.withScheme(s)
	candidates := p.candidates(func(d *Drive) bool {
		return d.isTarget() && space(d) >= to.Layout.ShardLen() && (s.Shards() > 1 || d.Unprotected)
	})
	to.Drives, _ = placement.Choose(candidates, to.Data, s.Shards(), s.M)
	return to, !slices.ContainsFunc(to.Drives, id.Drive.IsZero) && p.toleranceOf(to).covers(floor)
}

// approach returns a step that helps data that cannot get the policy's scheme directly. If there is
// none, it returns direct, which holds the reason.
func (p *plan) approach(direct Step) Step {
	if direct.Reason == Offline || direct.Reason == Reclaiming && p.fitsFinal((*Drive).ampleRoom) {
		return direct
	}
	// Keep at least half of the data shards, or the interim data could take the space that the final
	// scheme needs.
	final := p.final.Layout.Scheme
	for k := final.K - 1; 2*k >= final.K && final.M > p.tolerates[byDrive] && !p.hasOfflineShard(); k-- {
		if to, ok := p.place(erasure.Scheme{K: k, M: final.M}, p.tolerates, (*Drive).room); ok {
			return Step{Action: Reencode, To: to, Urgent: true}
		}
	}
	if direct.Reason != TooFewDrives {
		if step, ok := p.makeRoom(); ok {
			return step
		}
	}
	return direct
}
