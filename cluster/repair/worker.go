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

// pageSize is the maximum number of data IDs per command.
const pageSize = upkeep.PageSize

func (r *Repairer) workLoop(ctx context.Context) {
	for {
		r.look(ctx)
		if !wait(ctx, beat.In(interval), r.kick) {
			return
		}
	}
}

// runIteration queues reported damage and the data of lost drives, and then processes one batch
// from the repair queue of each group that this node leads.
func (r *Repairer) look(ctx context.Context) {
	for g := uint32(1); g <= r.cfg.Metadata.Groups(); g++ {
		if err := r.queueReports(ctx, g); err != nil {
			r.cfg.Logger.Debug("cannot queue corrupt shards for repair; retrying", "group", g, "error", err)
		}
	}
	r.recall()
	total := r.queueLost(ctx)
	var looked []uint32 // the queue length of all other groups is unknown
	for _, g := range r.led() {
		n, err := r.nothing.look(r.cfg.Groups, g, func() (int64, error) { return r.work(ctx, g) })
		if err != nil {
			r.cfg.Logger.Debug("cannot process the repair queue of a group; retrying", "group", g, "error", err)
		} else {
			looked = append(looked, g)
		}
		total += n
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.looked, r.stats.Queued = looked, total
}

// queueReports moves the damage reported by readers and the scrub to the group's repair queue,
// which is durable and is processed by the group's leader. A report stays in memory until it has
// been queued.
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
	r.looked, r.idleFrom = nil, r.cfg.Now().Add(2*interval) // The group's leader will have polled its queue by then.
	return nil
}

var (
	errNotLed   = errors.New("repair: this node no longer leads the group")
	errTurnOver = errors.New("repair: batch limit reached")
)

const (
	// batchDuration is how long a batch keeps starting repairs. It limits the delay for damage
	// reports, lost drives and other groups.
	turnTime = 5 * time.Second
	// maxSkippedPerBatch is the number of unrepaired data IDs after which a batch stops. It limits
	// the scan rate of a queue that is waiting for a drive.
	maxInVain = 4 * pageSize
)

// processQueue runs one batch of repairs from a group's queue and returns the remaining queue
// length.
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
	if useful == 0 { // Overflow data is read in every pass, so limit it to the scrub rate.
		q.next = r.cfg.Now().Add(min(maxDelay, time.Duration(float64(q.overflow.bytes)/rate)*time.Second))
	}
	q.overflow.bytes = 0
	if err == nil {
		if q.length = q.kept; was.after != nil {
			q.length = max(1, q.kept) // Entries may have been added before the current position during the pass.
		}
		q.endPass()
	} else if start, end := placeOf(was.after), placeOf(after); end > start { // Assume that the rest of the key space is equally dense.
		q.length = q.kept + 1 + int64(min(float64(met)*(1-end)/(end-start), maxEstimate))
	}
	if err == errTurnOver {
		q.length, err = max(1, q.length), nil
	}
	return q.length, err
}

// maxQueueEstimate caps the estimated queue length, which a few closely spaced data IDs could
// otherwise inflate.
const maxEstimate = 1e9

// runBatch repairs the queued data IDs that follow after. It returns the last data ID visited, the
// number visited and the number dequeued.
func (r *Repairer) turn(ctx context.Context, group uint32, after []byte) (last []byte, met, acked int64, err error) {
	var mu sync.Mutex
	var done []*metapb.DataRecord // size is limited by batchDuration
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
		// the previous iteration may have found an empty queue
		r.count(func(s *Stats) { s.Queued = max(1, s.Queued) })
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

// scanStartingAfter wraps scan so that it starts after the given data ID.
func from(start []byte, walk upkeep.Scan) upkeep.Scan {
	return func(after []byte) *metapb.Query {
		if after == nil {
			after = start
		}
		return walk(after)
	}
}

// ackRepair removes repaired data from a group's queue. It includes the marks that were read from
// the queue, so that data reported again in the meantime stays queued.
func (r *Repairer) ackRepair(ctx context.Context, group uint32, done []*metapb.DataRecord) error {
	ack := &metapb.AckRepair{}
	for _, d := range done {
		ack.DataIds, ack.Marks = append(ack.DataIds, d.DataId), append(ack.Marks, d.Mark)
	}
	_, err := r.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: r.cfg.Now().UnixMilli(), Op: &metapb.Command_AckRepair{AckRepair: ack}})
	return err
}

// repairOrPostpone repairs a data ID, and postpones it if the repair cannot be completed. It
// reports whether the data is now intact.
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
	// Conflict and NotFound mean that the data was changed or deleted concurrently.
	case err != nil && !kind.Is(err, kind.Conflict) && !kind.Is(err, kind.NotFound):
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

// errDataLost indicates that too few shards remain, and that no offline drive can supply more.
var errLost = errors.New("repair: data is lost")

// errNoTargetDrive indicates that no drive can receive the missing shards. All other shards are
// intact.
var errStuck = errors.New("repair: no drive is available for the missing shards")

// errAwaitingVerification indicates that a rebuild could not be verified, and is waiting for a
// drive that has another shard.
var errAwaited = errors.New("repair: waiting for another shard to verify the rebuild")

// shardsWithoutDrive returns the indexes of the shards that have no drive or are on a lost drive.
func (r *Repairer) lacking(ref fanout.Ref) (shards []int) {
	for i, d := range ref.Drives {
		if d.IsZero() || r.isLost(d) {
			shards = append(shards, i)
		}
	}
	return shards
}

// countReadable returns the number of shards that are not known to be bad. If there are fewer than
// k, it also counts shards that can still be read from lost drives.
func (r *Repairer) readable(ctx context.Context, ref fanout.Ref, bad []int) int {
	n := len(ref.Drives) - len(bad)
	for _, i := range bad {
		if n < ref.Layout.K && r.reachable(ref.Drives[i]) && r.checkShard(ctx, ref, i, sketch.New(1)) == nil {
			n++
		}
	}
	return n
}

// isAbandoned reports whether an operator has declared so many shards lost that the data cannot be
// rebuilt.
func givenUp(ref fanout.Ref) bool {
	return len(slices.DeleteFunc(slices.Clone(ref.Drives), id.Drive.IsZero)) < ref.Layout.K
}

// unlinkLostDrives removes lost drives from the record of abandoned data, so that they can be
// retired.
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

// repairData checks all shards of a data ID and rebuilds the bad ones. It returns intact as false
// if a shard has no target drive yet, or is on an unresponsive drive that may return.
func (r *Repairer) repair(ctx context.Context, d *metapb.DataRecord) (whole bool, err error) {
	if d.Placement == nil || d.Placement.Layout == nil {
		return true, nil // deleted since it was queued
	}
	ref, err := upkeep.RefOf(d)
	if err != nil {
		return false, err
	}
	if givenUp(ref) {
		return true, r.forgetLost(ctx, ref)
	}
	if r.readable(ctx, ref, r.lacking(ref)) < ref.Layout.K { // no need to read the remaining shards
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
		return false, fmt.Errorf("repair: %s has unverified rebuilt shards that are inconsistent with shards that were offline: %w", ref.Data, erasure.ErrContradiction)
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
		defer r.cfg.Shards.Changed(ref.Data) // even on error, because some shards may have been written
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
		r.cfg.Logger.Error("rebuilt silently corrupted shards that were inconsistent with the rest of their object", "data", ref.Data, "shards", found.wrong)
	}
	r.count(func(s *Stats) { s.Rebuilt += int64(len(missing)) })
	return len(missing) == len(found.bad) && len(found.silent) == 0, nil
}

// chooseTargets selects a drive for each bad shard. It prefers the shard's current drive if that
// accepts shards, and then a drive that holds no shard of the data. As a last resort it uses the
// current drive even if it is draining.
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

// swapInRebuilt updates the data record for the shards that were rebuilt on a different drive.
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
