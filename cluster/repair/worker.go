package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/sketch"
	"holdfast/proto/metapb"
)

// pageSize is how many data IDs go into one command.
const pageSize = upkeep.PageSize

func (r *Repairer) workLoop(ctx context.Context) {
	for {
		r.look(ctx)
		if !wait(ctx, beat.In(interval), r.kick) {
			return
		}
	}
}

// look serves reports and lost drives, and gives the queue of each group led here a turn.
func (r *Repairer) look(ctx context.Context) {
	for g := uint32(1); g <= r.cfg.Metadata.Groups(); g++ {
		if err := r.queueReports(ctx, g); err != nil {
			r.cfg.Logger.Debug("queueing damaged shards failed and is tried again", "group", g, "error", err)
		}
	}
	r.recall()
	total := r.queueLost(ctx)
	var looked []uint32 // of the others nobody knows what they have
	for _, g := range r.led() {
		n, err := r.nothing.look(r.cfg.Groups, g, func() (int64, error) { return r.work(ctx, g) })
		if err != nil {
			r.cfg.Logger.Debug("the repair queue of a group waits", "group", g, "error", err)
		} else {
			looked = append(looked, g)
		}
		total += n
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.looked, r.stats.Queued = looked, total
}

// queueReports moves the damage that readers and the scrub found in a group to its repair queue, which survives a crash and
// which the group's leader works on. A report stays in memory until the queue has it.
func (r *Repairer) queueReports(ctx context.Context, group uint32) error {
	var ids [][]byte
	r.mu.Lock()
	for d := range r.reported {
		if d.Group() == group {
			ids = append(ids, d[:])
		}
	}
	r.mu.Unlock()
	if err := r.keeper().QueueRepair(ctx, group, ids); err != nil || len(ids) == 0 {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range ids {
		delete(r.reported, id.Data(d))
	}
	r.looked, r.idleFrom = nil, r.cfg.Now().Add(2*interval) // by then the group's leader has looked at its queue
	return nil
}

var (
	errNotLed   = errors.New("repair: the group is led elsewhere by now")
	errTurnOver = errors.New("repair: the turn of the group is over")
)

const (
	// turnTime is for how long a turn begins repairs: reports, lost drives and the other groups wait for it.
	turnTime = 5 * time.Second
	// maxInVain ends a turn that has met so many data IDs without repairing them. It is the rate of a pass over a queue that waits for a drive.
	maxInVain = 4 * pageSize
)

// work goes on repairing what is on a group's queue, for one turn, and returns how much is left.
func (r *Repairer) work(ctx context.Context, group uint32) (int64, error) {
	r.mu.Lock()
	q, rebuilt := r.queueOf(group), r.stats.Rebuilt
	was := *q
	r.mu.Unlock()
	began := r.cfg.Now()
	if began.Before(was.next) {
		return was.length, nil
	}
	after, met, acked, err := r.turn(ctx, group, was.after)
	rate := r.scrubRate() / float64(max(1, len(r.led())))
	r.mu.Lock()
	defer r.mu.Unlock()
	q.after, q.kept = after, q.kept+met-acked
	useful := max(acked, r.stats.Rebuilt-rebuilt)
	if q.busy = useful >= pageSize || useful > 0 && r.cfg.Now().Sub(began) >= turnTime; q.busy {
		r.Kick()
	}
	if useful == 0 { // the overflow is read in each pass, so no faster than by a scrub
		q.next = r.cfg.Now().Add(min(maxDelay, time.Duration(float64(q.overflow.bytes)/rate)*time.Second))
	}
	q.overflow.bytes = 0
	if err == nil {
		if q.length = q.kept; was.after != nil {
			q.length = max(1, q.kept) // more may have come in behind the pass
		}
		q.endPass()
	} else if start, end := placeOf(was.after), placeOf(after); end > start { // the rest is about as dense
		q.length = q.kept + 1 + int64(min(float64(met)*(1-end)/(end-start), maxEstimate))
	}
	if err == errTurnOver {
		q.length, err = max(1, q.length), nil
	}
	return q.length, err
}

// maxEstimate bounds the estimated length of a queue, which a few data IDs that are close together would make absurd.
const maxEstimate = 1e9

// turn repairs data IDs of a queue after one. It returns the last that it met, how many it met, and how many it took off the queue.
func (r *Repairer) turn(ctx context.Context, group uint32, after []byte) (last []byte, met, acked int64, err error) {
	var mu sync.Mutex
	var done []*metapb.DataRecord // bounded by what turnTime allows
	var tasks sync.WaitGroup
	slots := make(chan struct{}, r.cfg.parallel)
	var inVain atomic.Int64
	last, end := after, r.cfg.Now().Add(turnTime)
	var retained int64
	met, err = upkeep.Each(ctx, r.cfg.Metadata, group, from(after, upkeep.ScanRepair), func(d *metapb.DataRecord) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !r.leads(group):
			return errNotLed
		case inVain.Load() >= maxInVain, !bytes.Equal(last, after) && r.cfg.Now().After(end):
			return errTurnOver
		}
		last = d.DataId
		if ref, err := upkeep.RefOf(d); err == nil && givenUp(ref) && r.retainGivenUp(d) {
			retained++
			if err := r.forgetLost(ctx, ref); err != nil {
				r.cfg.Logger.Debug("cannot remove lost drives from a record; retrying", "data", ref.Data, "error", err)
				retained-- // counts as queued until it succeeds
			}
			return nil
		}
		if !r.due(d) {
			inVain.Add(1)
			return nil
		}
		r.count(func(s *Stats) { s.Queued = max(1, s.Queued) }) // the last look may have found nothing
		slots <- struct{}{}
		tasks.Go(func() {
			defer func() { <-slots }()
			if !r.workOn(ctx, d) {
				inVain.Add(1)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			done = append(done, d)
		})
		return nil
	})
	tasks.Wait()
	met -= retained
	for page := range slices.Chunk(done, pageSize) {
		if ackErr := r.ackRepair(ctx, group, page); ackErr != nil {
			return last, met, acked, errors.Join(err, ackErr)
		}
		acked += int64(len(page))
	}
	return last, met, acked, err
}

// from is a walk that begins after a data ID.
func from(start []byte, walk upkeep.Scan) upkeep.Scan {
	return func(after []byte) *metapb.Query {
		if after == nil {
			after = start
		}
		return walk(after)
	}
}

// ackRepair takes data off a queue, with the marks under which it was found there: what is reported meanwhile must stay.
func (r *Repairer) ackRepair(ctx context.Context, group uint32, done []*metapb.DataRecord) error {
	ack := &metapb.AckRepair{}
	for _, d := range done {
		ack.DataIds, ack.Marks = append(ack.DataIds, d.DataId), append(ack.Marks, d.Mark)
	}
	_, err := r.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: r.cfg.Now().UnixMilli(), Op: &metapb.Command_AckRepair{AckRepair: ack}})
	return err
}

// workOn repairs a data ID, or puts it off. It reports whether the data is whole.
func (r *Repairer) workOn(ctx context.Context, d *metapb.DataRecord) bool {
	whole, err := r.repair(ctx, d)
	switch {
	case ctx.Err() != nil:
		return false
	case err == errLost, err == errStuck, err == errAwaited:
		r.putOff(d, err)
		return false
	case errors.Is(err, erasure.ErrContradiction):
		r.count(func(s *Stats) { s.Failed++ })
		r.undecided(id.Data(d.DataId), err)
		r.putOff(d, erasure.ErrContradiction)
		return false
	case err != nil && !kind.Is(err, kind.Conflict) && !kind.Is(err, kind.NotFound): // changed or deleted meanwhile
		r.count(func(s *Stats) { s.Failed++ })
		r.cfg.Logger.Warn("a repair failed; retrying later", "data", fmt.Sprintf("%x", d.DataId), "error", err)
	}
	if !whole || err != nil {
		r.putOff(d, nil)
		return false
	}
	r.forget(d)
	return true
}

// errLost: too few shards are left, and no drive is awaited that has more.
var errLost = errors.New("repair: the data is lost")

// errStuck: no drive can take the shards that the record lacks, and all others are right.
var errStuck = errors.New("repair: the data waits for a drive")

// errAwaited: a rebuild could not be compared, and waits for a drive that has another shard.
var errAwaited = errors.New("repair: the data waits for a comparison")

// lacking are the shards that have no drive, or a lost one.
func (r *Repairer) lacking(ref fanout.Ref) (shards []int) {
	for i, d := range ref.Drives {
		if d.IsZero() || r.isLost(d) {
			shards = append(shards, i)
		}
	}
	return shards
}

// readable is how many shards are not known to be bad, or are on a drive that was given up and still has them.
func (r *Repairer) readable(ctx context.Context, ref fanout.Ref, bad []int) int {
	n := len(ref.Drives) - len(bad)
	for _, i := range bad {
		if n < ref.Layout.K && r.reachable(ref.Drives[i]) && r.checkShard(ctx, ref, i, sketch.New(1)) == nil {
			n++
		}
	}
	return n
}

// givenUp reports whether an operator gave up so many shards that nothing can be rebuilt from the others.
func givenUp(ref fanout.Ref) bool {
	return len(slices.DeleteFunc(slices.Clone(ref.Drives), id.Drive.IsZero)) < ref.Layout.K
}

// forgetLost takes lost drives out of the record of such data, so that they can be retired.
func (r *Repairer) forgetLost(ctx context.Context, ref fanout.Ref) error {
	var moves []upkeep.Move
	for i, d := range ref.Drives {
		if !d.IsZero() && r.isLost(d) {
			moves = append(moves, upkeep.Move{Index: i})
		}
	}
	if len(moves) == 0 {
		return nil
	}
	return upkeep.Swap(ctx, r.cfg.Metadata, r.cfg.Now().UnixMilli(), ref, moves)
}

// repair looks at all shards of a data ID and rebuilds what is bad. whole is false when a shard
// has no drive to go to yet, or is on a drive that does not answer and may come back.
func (r *Repairer) repair(ctx context.Context, d *metapb.DataRecord) (whole bool, err error) {
	if d.Placement == nil || d.Placement.Layout == nil {
		return true, nil // deleted since
	}
	ref, err := upkeep.RefOf(d)
	if err != nil {
		return false, err
	}
	if givenUp(ref) {
		return true, r.forgetLost(ctx, ref)
	}
	if r.readable(ctx, ref, r.lacking(ref)) < ref.Layout.K { // reading the others would not change that
		return false, errLost
	}
	found, err := r.check(ctx, ref)
	if err != nil {
		return false, err
	}
	if r.readable(ctx, ref, found.bad) < ref.Layout.K {
		return false, errLost
	}
	if r.outvoted(ref.Data, found.wrong) {
		return false, fmt.Errorf("repair: %s has shards that were rebuilt unverified, and contradict those that were away: %w", ref.Data, erasure.ErrContradiction)
	}
	missing, to := r.destinations(ref, r.atOnce(ctx, ref, found.bad, len(found.silent)))
	if len(missing) == 0 {
		if len(found.bad) > 0 && len(found.silent) == 0 && len(found.bad) == r.stuck(d) {
			return false, errStuck
		}
		return len(found.bad) == 0 && len(found.silent) == 0, nil
	}
	if r.awaited(ref, len(missing), found.silent) {
		return false, errAwaited
	}
	if len(found.wrong) > 0 {
		defer r.cfg.Shards.Changed(ref.Data) // also after an error: some of them may have been written
	}
	if err := r.rebuild(ctx, ref, missing, to); err != nil {
		return false, err
	}
	if found.blind && len(found.silent) > 0 {
		r.noteUnverified(ref.Data, found.silent)
	}
	if err := r.swap(ctx, ref, missing, to); err != nil {
		return false, err
	}
	if len(found.wrong) > 0 {
		r.cfg.Logger.Error("rebuilt shards that had been stored with wrong bytes: they contradicted the others of their object", "data", ref.Data, "shards", found.wrong)
	}
	r.count(func(s *Stats) { s.Rebuilt += int64(len(missing)) })
	return len(missing) == len(found.bad) && len(found.silent) == 0, nil
}

// destinations chooses a drive for each bad shard: its own where that is well, else one that holds
// no shard of the data ID yet; its own again if there is none and that one is only to be emptied.
func (r *Repairer) destinations(ref fanout.Ref, bad []int) (missing []int, to []id.Drive) {
	if len(bad) == 0 {
		return nil, nil
	}
	chosen, spares := r.cfg.Placer.Place(ref.Data, len(ref.Drives))
	free := append(chosen, spares...)
	for _, i := range bad {
		own := ref.Drives[i]
		if !own.IsZero() && r.takes(own) {
			missing, to = append(missing, i), append(to, own)
			continue
		}
		for len(free) > 0 && (free[0].IsZero() || slices.Contains(ref.Drives, free[0]) || slices.Contains(to, free[0]) || !r.takes(free[0])) {
			free = free[1:]
		}
		switch {
		case len(free) > 0:
			missing, to = append(missing, i), append(to, free[0])
		case !own.IsZero() && r.reachable(own) && !r.isLost(own):
			missing, to = append(missing, i), append(to, own)
		}
	}
	return missing, to
}

// swap puts rebuilt shards into the data record, unless it names their drives already.
func (r *Repairer) swap(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	var moves []upkeep.Move
	for n, i := range missing {
		if to[n] != ref.Drives[i] {
			moves = append(moves, upkeep.Move{Index: i, To: to[n]})
		}
	}
	if len(moves) == 0 {
		return nil
	}
	_, err := r.keeper().SwapIn(ctx, ref, moves)
	return err
}
