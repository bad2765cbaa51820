package repair

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/node"
	"holdfast/proto/metapb"
)

const (
	// maxBatchBytes limits the total size of the shards that one batch rebuilds, and maxBatchLen
	// limits the number of data IDs in a batch. On a hard disk, reading maxBatchBytes takes as long
	// as about 20 seeks. Shards larger than maxBatchBytes are not prefetched, because they are read
	// sequentially anyway.
	maxBatchBytes = 32 << 20
	maxBatchLen   = 1024
	// batchesInFlight is the number of batches that a node processes concurrently. One can be read
	// while the second is written and the records of the third are updated.
	batchesInFlight = 3
	// maxBatchDuration is the time after which a batch starts no more repairs. It keeps a drive
	// that responds slowly from blocking the worker. The rest of the batch stays queued.
	maxBatchDuration = time.Minute
	// rebuildWindow is the number of bytes per source drive that the repairs of a node may buffer,
	// and maxRebuilds is the number of repairs that may run concurrently. Concurrency allows
	// several commits to share one disk sync. rebuildWindow and maxBatchBytes are multiplied by
	// shardmove.DriveSet.Scale.
	rebuildWindow = 8 << 20
	maxRebuilds   = node.MaxBackgroundWrites
	// maxMixedVersionRebuilds replaces maxRebuilds while the cluster may include older nodes, on
	// which background writes compete with client writes for the same slots.
	maxMixedVersionRebuilds = 24
	// maxSwaps is the number of records that a batch updates concurrently. Concurrency allows
	// several commands to share one sync of the Raft log.
	maxSwaps = 512
)

// dataSet is a set of data IDs.
type dataSet map[id.Data]bool

// without returns the records whose data is not in the set.
func (s dataSet) without(records []*metapb.DataRecord) []*metapb.DataRecord {
	return slices.DeleteFunc(slices.Clone(records), func(rec *metapb.DataRecord) bool { return s[dataIDOf(rec)] })
}

// rateLimit returns the number of bytes per second that this node may rebuild.
func (r *Repairer) rateLimit() int64 {
	const unlimited = math.MaxInt64 >> 8
	if limit := r.driveSet().View.Settings.GetRepairBytesPerSecond(); limit > 0 {
		return int64(min(limit, unlimited))
	}
	return unlimited
}

// batchBytes returns the size at which a batch is full. Under a rate limit, a batch holds about one
// second of work.
func (r *Repairer) batchBytes() int64 { return min(maxBatchBytes*r.driveSet().Scale(), r.rateLimit()) }

// awaitRateLimit blocks until the rate limit allows another batch. It returns false if the deadline
// passes first. It polls the limit, so that a change takes effect during the wait.
func (r *Repairer) awaitRateLimit(ctx context.Context, deadline time.Time) bool {
	for left := deadline.Sub(r.cfg.Now()); left > 0; left -= time.Second {
		delay := r.limiter.Reserve(0)
		if delay > 0 && jobs.Pace(ctx, min(delay, time.Second)) != nil {
			return false
		}
		if delay <= time.Second {
			return true
		}
	}
	return false
}

// repairBatch repairs a batch on this node, and returns the data IDs that are now intact. Repairs
// that fail are postponed.
func (r *Repairer) repairBatch(ctx context.Context, batch []*metapb.DataRecord) dataSet {
	if len(batch) == 0 || r.batchSlots.Acquire(ctx, 1) != nil {
		return nil
	}
	defer r.batchSlots.Release(1)
	r.refreshPlanner()
	r.prefetch(ctx, batch)
	intact := dataSet{}
	var mu sync.Mutex
	finish := func(rec *metapb.DataRecord, o outcome, err error) {
		ok := r.recordOutcome(ctx, rec, o, err)
		mu.Lock()
		defer mu.Unlock()
		intact[dataIDOf(rec)] = ok
	}
	rest := r.rebuildInOnePass(ctx, batch, func(rec *metapb.DataRecord, err error) { finish(rec, outcome{intact: true}, err) })
	r.forEachRepair(ctx, rest, func(rec *metapb.DataRecord) {
		o, err := r.repairData(ctx, rec)
		finish(rec, o, err)
	})
	maps.DeleteFunc(intact, func(_ id.Data, ok bool) bool { return !ok })
	return intact
}

// prefetch makes each drive read the batch's surviving shards in on-disk order, and counts the
// batch against the rate limit. Errors are ignored, because the repairs can still read the shards
// from disk.
func (r *Repairer) prefetch(ctx context.Context, batch []*metapb.DataRecord) {
	byDrive := map[id.Drive][]node.Shard{}
	for _, rec := range batch {
		ref, err := shardmove.RefFromRecord(rec)
		if err != nil {
			continue
		}
		missing := r.missingShards(ref)
		if len(missing) > ref.Layout.M {
			continue
		}
		r.limiter.Reserve(int(min(r.backlogOf(rec).bytes, math.MaxInt)))
		for i, d := range ref.Drives {
			if !slices.Contains(missing, i) && ref.Layout.ShardLen() <= maxBatchBytes {
				byDrive[d] = append(byDrive[d], ref.Layout.Shard(ref.Data, i))
			}
		}
	}
	var wg sync.WaitGroup // one goroutine per drive of the cluster, at most
	for name, shards := range byDrive {
		if drive, ok := r.cfg.Drives.Drive(name); ok {
			wg.Go(func() {
				_ = r.hung.Call(ctx, name, shardmove.TransferTimeout(0), func(ctx context.Context) error { return drive.Prefetch(ctx, shards) })
			})
		}
	}
	wg.Wait()
}

// forEachRepair calls fn concurrently for the records, within the node's limits on memory and
// concurrency. It skips the records that have not been started after maxBatchDuration.
func (r *Repairer) forEachRepair(ctx context.Context, records []*metapb.DataRecord, fn func(*metapb.DataRecord)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	end := r.cfg.Now().Add(maxBatchDuration)
	drives, minWeight := r.driveSet(), int64(rebuildWindow*shardmove.MaxScale/maxRebuilds)
	if drives.View.Level < release.SharedRepair {
		minWeight = rebuildWindow * shardmove.MaxScale / maxMixedVersionRebuilds
	}
	for _, rec := range records {
		weight := minWeight
		if ref, err := shardmove.RefFromRecord(rec); err == nil { // a rebuild buffers up to two stripes
			weight = max(weight, drives.ScaleWeight(min(ref.Layout.ShardLen(), 2*int64(ref.Layout.BlockLen), rebuildWindow)))
		}
		if r.cfg.Now().After(end) || r.window.Acquire(ctx, weight) != nil {
			return
		}
		wg.Go(func() {
			defer r.window.Release(weight)
			fn(rec)
		})
	}
}

// onePassPlan describes a rebuild whose missing shards are known from the data record alone.
type onePassPlan struct {
	rec     *metapb.DataRecord
	ref     fanout.Ref
	missing []int
	targets []id.Drive
}

// planOnePass returns a plan for rebuilding the data without first checking its shards, and reports
// whether that is possible. Every missing shard must have a target, and all other drives must be
// available. If exactly k shards remain, the lost drives must be unreachable, because they could
// otherwise supply an extra shard for verification.
func (r *Repairer) planOnePass(rec *metapb.DataRecord) (onePassPlan, bool) {
	ref, err := shardmove.RefFromRecord(rec)
	if err != nil || ref.Layout.Length == 0 {
		return onePassPlan{}, false
	}
	lacking := r.missingShards(ref)
	if len(lacking) == 0 || len(lacking) > ref.Layout.M {
		return onePassPlan{}, false
	}
	for i, d := range ref.Drives {
		if slices.Contains(lacking, i) {
			if len(lacking) == ref.Layout.M && r.reachable(d) {
				return onePassPlan{}, false
			}
		} else if !r.reachable(d) || r.hung.IsHung(d) {
			return onePassPlan{}, false
		}
	}
	missing, targets := chooseTargets(r.planner.Load(), ref, lacking)
	return onePassPlan{rec, ref, missing, targets}, len(missing) == len(lacking)
}

// rebuildInOnePass rebuilds the missing shards of a batch, verifying and comparing the other shards
// in the same pass. It then updates the records concurrently, and passes the result of each update
// to done, which must be safe for concurrent use. It returns the records that it could not rebuild.
// The caller should pass them to repairData, which handles all other kinds of damage.
func (r *Repairer) rebuildInOnePass(ctx context.Context, batch []*metapb.DataRecord, done func(*metapb.DataRecord, error)) (rest []*metapb.DataRecord) {
	var mu sync.Mutex
	var written []onePassPlan
	r.forEachRepair(ctx, batch, func(rec *metapb.DataRecord) {
		p, ok := r.planOnePass(rec)
		ok = ok && r.rebuildAndCheck(ctx, p) == nil
		mu.Lock()
		defer mu.Unlock()
		if ok {
			written = append(written, p)
		} else {
			rest = append(rest, rec)
		}
	})
	var swaps errgroup.Group
	swaps.SetLimit(maxSwaps)
	for _, p := range written {
		swaps.Go(func() error {
			err := r.swapInRebuiltShards(ctx, p.ref, p.missing, p.targets)
			if err == nil {
				r.countRebuilt(p.ref, len(p.missing))
			}
			done(p.rec, err)
			return nil
		})
	}
	_ = swaps.Wait()
	return rest
}

// rebuildAndCheck executes a plan. If the operation blocks and there is only one target, that drive
// is marked as hung.
func (r *Repairer) rebuildAndCheck(ctx context.Context, p onePassPlan) error {
	var suspects []id.Drive
	if len(p.targets) == 1 {
		suspects = p.targets
	}
	ctx, cancel := context.WithTimeout(ctx, shardmove.TransferTimeout(p.ref.Layout.ShardLen()))
	defer cancel()
	return r.hung.Do(ctx, shardmove.BlockedOn(suspects...), func(ctx context.Context) error {
		return r.cfg.Shards.RebuildAndCheck(ctx, r.hung.ExcludeHung(p.ref), p.missing, p.targets)
	})
}

// countRebuilt adds n rebuilt shards of ref to the stats.
func (r *Repairer) countRebuilt(ref fanout.Ref, n int) {
	bytes := int64(n) * ref.Layout.ShardLen()
	r.updateStats(func(s *Stats) {
		s.Rebuilt, s.RebuiltBytes = s.Rebuilt+int64(n), s.RebuiltBytes+bytes
		r.meter.Add(r.cfg.Now(), bytes)
	})
}
