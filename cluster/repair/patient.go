package repair

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/sketch"
)

var errBad = errors.New("repair: shard is missing or corrupt")

// checkResult is the result of checking all shards of a data ID.
type findings struct {
	bad    []int // sorted indexes of the shards that are missing, corrupt or on a lost drive
	wrong  []int // the subset of bad that was detected only by comparing shards
	silent []int // shards whose drives did not respond
	alone  int   // number of shards read on nodes too old to compute sketches
	blind  bool  // the data has parity, but too few shards were readable to compare
}

// checkAllShards verifies each shard of a data ID on its drive, and compares the shards. It returns
// an error if they are inconsistent and the corrupt ones cannot be identified. Each drive is
// queried separately, so a hung drive does not affect the results from the others.
func (r *Repairer) check(ctx context.Context, ref fanout.Ref) (f findings, err error) {
	verdicts := make([]error, len(ref.Drives))
	sketches := fanout.Sketches(ref, true)
	var wg sync.WaitGroup
	for i := range ref.Drives {
		wg.Go(func() {
			if verdicts[i] = errBad; !ref.Drives[i].IsZero() && !r.isLost(ref.Drives[i]) {
				verdicts[i] = r.checkShard(ctx, ref, i, sketches[i])
			}
		})
	}
	wg.Wait()
	summed := 0
	for i, err := range verdicts {
		if err != nil {
			sketches[i] = nil // a hung drive may still write to the sketch
		}
		switch {
		case errors.Is(err, errBad):
			f.bad = append(f.bad, i)
		case err != nil:
			f.silent = append(f.silent, i)
		case sketches[i] != nil && sketches[i].Bytes() != nil:
			summed++
		case sketches[i] != nil && ref.Layout.M > 0 && ref.Layout.Length > 0:
			f.alone++
		}
	}
	f.blind = ref.Layout.M > 0 && ref.Layout.Length > 0 && summed <= ref.Layout.K
	f.wrong, err = r.cfg.Shards.Compare(ref, sketches)
	f.bad = append(f.bad, f.wrong...)
	slices.Sort(f.bad)
	return f, err
}

// selectShardsToRebuild returns the bad shards to rebuild in this attempt. If too few other shards
// can be read and compared, shards on lost drives that still respond are needed as sources. They
// are rebuilt in a later attempt.
func (r *Repairer) atOnce(ctx context.Context, ref fanout.Ref, bad []int, unsure int) []int {
	needed := len(bad) + unsure - ref.Layout.M
	if needed+1 < len(bad) {
		needed++ // one extra source for verification
	}
	return slices.DeleteFunc(slices.Clone(bad), func(i int) bool {
		if needed <= 0 || !r.reachable(ref.Drives[i]) || r.checkShard(ctx, ref, i, sketch.New(1)) != nil {
			return false
		}
		needed--
		return true
	})
}

// shouldWaitForVerification reports whether a rebuild should wait for drives that may return soon.
// Without them the sources cannot be compared. A corrupt source would then produce corrupt shards,
// which together could outvote the intact shards on the returning drives.
func (r *Repairer) awaited(ref fanout.Ref, missing int, silent []int) bool {
	if ref.Layout.M == 0 || ref.Layout.Length == 0 || len(ref.Drives)-missing-len(silent) > ref.Layout.K {
		return false
	}
	limit := min(r.repairAfter(), longestWait)
	if r.delayed(ref.Data) >= limit { // also limits the wait for a flapping drive
		return false
	}
	return slices.ContainsFunc(silent, func(i int) bool { return r.fleet().Alive(ref.Drives[i]) || r.awayFor(ref.Drives[i]) < limit })
}

// maxVerificationWait is the longest time that a rebuild waits for a shard to verify against,
// regardless of RepairAfter.
const longestWait = 15 * time.Minute

// checkShard checks shard i on its drive. If to is not nil, the drive reads the whole shard and
// computes its sketch.
func (r *Repairer) checkShard(ctx context.Context, ref fanout.Ref, i int, to *sketch.Sketch) error {
	name := ref.Drives[i]
	err := r.held.Call(ctx, name, upkeep.Patience(ref.Layout.ShardLen()), func(ctx context.Context) error {
		return r.cfg.Shards.Look(ctx, ref, i, to)
	})
	if k := kind.Of(err); k == kind.Damaged || k == kind.NotFound {
		return errBad
	}
	return err
}

// rebuild writes all missing shards in one operation. A timeout does not identify the hung target,
// so rebuild then retries each target separately. This lets the next attempt skip only the hung
// drive.
func (r *Repairer) rebuild(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	if len(missing) == 1 {
		return r.rebuildOn(ctx, ref, missing, to, to...)
	}
	err := r.rebuildOn(ctx, ref, missing, to)
	if kind.Is(err, kind.Timeout) {
		for n := range missing {
			if ctx.Err() == nil && !r.held.By(to[n]) {
				err = errors.Join(err, r.rebuildOn(ctx, ref, missing[n:n+1], to[n:n+1], to[n]))
			}
		}
	}
	return err
}

// rebuildWithTimeout rebuilds shards from the drives that are not hung. If the operation blocks,
// the drives in suspects are marked as hung.
func (r *Repairer) rebuildOn(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive, blamed ...id.Drive) error {
	ctx, cancel := context.WithTimeout(ctx, upkeep.Patience(ref.Layout.ShardLen()))
	defer cancel()
	return r.held.Do(ctx, upkeep.On(blamed...), func(ctx context.Context) error {
		return r.cfg.Shards.Rebuild(ctx, r.held.Without(ref), missing, to)
	})
}
