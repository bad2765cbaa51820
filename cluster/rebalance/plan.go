package rebalance

import (
	"slices"

	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// planner determines which shards must move, based on a snapshot of the cluster.
type planner struct {
	drives  *shardmove.DriveSet
	accepts func(id.Drive) bool   // reports whether a drive accepts shards now
	staying []placement.Candidate // candidates for the final placement
	usable  []placement.Candidate // candidates that accept shards now
	// confined is a planner for data with scheme 1+0. It is created on first use.
	confined *planner
}

func newPlanner(drives *shardmove.DriveSet, accepts func(id.Drive) bool) *planner {
	return &planner{
		drives: drives, accepts: accepts,
		staying: drives.Candidates(func(d id.Drive) bool { return drives.Disposition(d) == shardmove.Staying }),
		usable:  drives.Candidates(accepts),
	}
}

// forScheme returns the planner for data with the given scheme.
func (p *planner) forScheme(s erasure.Scheme) *planner {
	if s.Shards() > 1 {
		return p
	}
	if v := p.drives.View; p.confined == nil {
		p.confined = &planner{drives: p.drives, accepts: p.accepts, staying: v.UnprotectedCandidates(p.staying), usable: v.UnprotectedCandidates(p.usable)}
	}
	return p.confined
}

// staysInPlace reports whether the shards of ref are exempt from rebalancing, unless their drive is
// drained. Spreading data with scheme 1+0 would only add points of failure, and data that is about
// to be re-encoded will be written to new drives anyway.
func (p *planner) staysInPlace(ref fanout.Ref) bool {
	l, policy := ref.Layout, p.drives.View.SchemePolicy()
	if l.Shards() == 1 {
		return true
	}
	if policy.Accepts(l.Scheme, l.Length) {
		return false
	}
	s := policy.SchemeFor(l.Length)
	wanted, _ := placement.Choose(p.forScheme(s).staying, ref.Data, s.Shards(), s.M)
	return !slices.ContainsFunc(wanted, id.Drive.IsZero)
}

// planReencoding chooses the source and target drives for re-encoding ref with scheme s. It returns
// false if the job must wait for a drive. It finds a substitute for a full drive, but not for an
// offline drive.
func (p *planner) planReencoding(ref fanout.Ref, s erasure.Scheme) (job reencoding, ok bool) {
	p = p.forScheme(s)
	job.from = ref
	job.from.Drives = slices.Clone(ref.Drives)
	for i, d := range ref.Drives {
		switch {
		case d.IsZero() || p.drives.Alive(d):
		case p.drives.Disposition(d) == shardmove.Lost:
			job.from.Drives[i] = id.Drive{}
		default:
			return job, false
		}
	}
	job.to = fanout.Ref{Data: ref.Data, Layout: erasure.Layout{Scheme: s, BlockLen: erasure.LongBlockLen(s.K), Length: ref.Layout.Length}}
	job.to.Drives, _ = placement.Choose(p.staying, ref.Data, s.Shards(), s.M)
	if slices.ContainsFunc(job.to.Drives, func(d id.Drive) bool { return !p.drives.Alive(d) }) {
		return job, false
	}
	if !slices.ContainsFunc(job.to.Drives, func(d id.Drive) bool { return !p.accepts(d) }) {
		return job, true
	}
	job.to.Drives, _ = placement.Choose(p.usable, ref.Data, s.Shards(), s.M)
	return job, placement.NarrowWidth(p.usable, s.Shards(), s.M) == s.Shards()
}

// relocation describes a shard that belongs on another drive.
type relocation struct {
	index    int
	from, to id.Drive // to is zero if no target is available
	draining bool     // the source drive is being drained
}

// movePlan lists the moves needed for one data ID.
type movePlan struct {
	moves   []relocation
	wanted  []id.Drive // drives selected by placement
	missing int        // number of missing or lost shards
	blocked int        // number of moves that must wait for repair
}

// plan returns the moves that bring the shards of a data ID to the drives selected by placement.
//
// If a shard is missing or lost, its repair has priority, because the repair will use one of the
// selected drives. Until the repair is done, only shards on draining drives are moved, since the
// repair may depend on those moves.
func (p *planner) plan(ref fanout.Ref) (out movePlan) {
	inPlace := p.staysInPlace(ref)
	p = p.forScheme(ref.Layout.Scheme)
	out.wanted, _ = placement.Choose(p.staying, ref.Data, len(ref.Drives), ref.Layout.M)
	leaving := 0 // shards on draining drives get targets first
	for i, d := range ref.Drives {
		switch fate := p.drives.Disposition(d); {
		case d.IsZero() || fate == shardmove.Lost:
			out.missing++
		case fate == shardmove.Unknown || slices.Contains(out.wanted, d):
		case fate == shardmove.Leaving:
			out.moves = slices.Insert(out.moves, leaving, relocation{index: i, from: d, draining: true})
			leaving++
		case !inPlace:
			out.moves = append(out.moves, relocation{index: i, from: d})
		}
	}
	if inPlace && leaving == 0 {
		out.wanted = ref.Drives
	}
	if out.missing > 0 {
		out.blocked = len(out.moves) - leaving
		out.moves = out.moves[:leaving]
	}
	p.assignTargets(ref, out.moves, out.wanted)
	return out
}

// exceedsNodeTolerance reports whether any node holds more than m shards of the data. This can
// happen to data written while another node was offline.
func (p *planner) exceedsNodeTolerance(ref fanout.Ref) bool {
	shards := map[id.Node]int{}
	for _, d := range ref.Drives {
		if v := p.drives.Drive(d); v != nil && v.Node != (id.Node{}) {
			if shards[v.Node]++; shards[v.Node] > ref.Layout.M {
				return true
			}
		}
	}
	return false
}

// assignTargets chooses a target drive for each move. The target is one of the wanted drives that
// holds no shard of the data yet. If there is no such drive, a shard on a draining drive may move
// to any other drive.
func (p *planner) assignTargets(ref fanout.Ref, moves []relocation, wanted []id.Drive) {
	used := slices.Clone(ref.Drives)
	next := func(from []id.Drive) id.Drive {
		for _, d := range from {
			if !d.IsZero() && !slices.Contains(used, d) && p.accepts(d) {
				used = append(used, d)
				return d
			}
		}
		return id.Drive{}
	}
	for i := range moves {
		m := &moves[i]
		if !m.draining && !p.drives.Alive(m.from) {
			continue // Wait for the drive to return, because copying is cheaper than rebuilding.
		}
		m.to = next(wanted)
		if m.to.IsZero() && m.draining {
			chosen, spares := placement.Choose(p.usable, ref.Data, len(ref.Drives), ref.Layout.M)
			m.to = next(append(chosen, spares...))
		}
	}
}
