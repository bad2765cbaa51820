package repair

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/sketch"
)

var errBadShard = errors.New("repair: shard is missing or corrupt")

// checkResult is the result of checking all shards of a data ID.
type checkResult struct {
	bad             []int // sorted indexes of the shards that are missing, corrupt or on a lost drive
	inconsistent    []int // the subset of bad that was detected only by comparing shards
	unreachable     []int // shards whose drives did not respond
	notCompared     int   // number of shards read on nodes whose release cannot compute sketches
	tooFewToCompare bool  // the data has parity, but too few shards were readable to compare
}

// checkAllShards verifies each shard of a data ID on its drive, and compares the shards with each
// other. It returns an error if the shards are inconsistent and the corrupt ones cannot be
// identified. Each drive is queried separately, so a hung drive does not affect the other results.
func (r *Repairer) checkAllShards(ctx context.Context, ref fanout.Ref) (result checkResult, err error) {
	verdicts := make([]error, len(ref.Drives))
	sketches := fanout.NewSketches(ref, true)
	var wg sync.WaitGroup
	for i := range ref.Drives {
		wg.Go(func() {
			if verdicts[i] = errBadShard; !ref.Drives[i].IsZero() && !r.isLost(ref.Drives[i]) {
				verdicts[i] = r.checkShard(ctx, ref, i, sketches[i])
			}
		})
	}
	wg.Wait()
	sketched := 0
	for i, err := range verdicts {
		if err != nil {
			sketches[i] = nil // a hung drive may still write to the sketch
		}
		switch {
		case errors.Is(err, errBadShard):
			result.bad = append(result.bad, i)
		case err != nil:
			result.unreachable = append(result.unreachable, i)
		case sketches[i] != nil && sketches[i].Bytes() != nil:
			sketched++
		case sketches[i] != nil && ref.Layout.M > 0 && ref.Layout.Length > 0:
			result.notCompared++
		}
	}
	result.tooFewToCompare = ref.Layout.M > 0 && ref.Layout.Length > 0 && sketched <= ref.Layout.K
	result.inconsistent, err = r.cfg.Shards.Compare(ref, sketches)
	result.bad = append(result.bad, result.inconsistent...)
	slices.Sort(result.bad)
	return result, err
}

// selectShardsToRebuild returns the bad shards to rebuild in this attempt. If too few good shards
// can be read and compared, any shards that are still readable on lost drives are needed as
// sources. Those shards are left for a later attempt.
func (r *Repairer) selectShardsToRebuild(ctx context.Context, ref fanout.Ref, bad []int, numUnreachable int) []int {
	needed := len(bad) + numUnreachable - ref.Layout.M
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

// shouldWaitForVerification reports whether a rebuild should wait for drives that may come back
// soon. Without those drives, the source shards cannot be checked against each other, so a corrupt
// source would produce more corrupt shards. The corrupt shards could then outnumber the intact
// shards on the returning drives.
func (r *Repairer) shouldWaitForVerification(ref fanout.Ref, numMissing int, unreachable []int) bool {
	if ref.Layout.M == 0 || ref.Layout.Length == 0 || len(ref.Drives)-numMissing-len(unreachable) > ref.Layout.K {
		return false
	}
	limit := min(r.RepairAfter(), maxVerificationWait)
	if r.verificationWait(ref.Data) >= limit { // also limits the wait for a flapping drive
		return false
	}
	return slices.ContainsFunc(unreachable, func(i int) bool { return r.driveSet().Alive(ref.Drives[i]) || r.Downtime(ref.Drives[i]) < limit })
}

// maxVerificationWait is the longest time that a rebuild waits for an extra shard to verify
// against. The limit applies even if RepairAfter is longer.
const maxVerificationWait = 15 * time.Minute

// checkShard checks shard i on its drive. If dst is not nil, the drive reads the whole shard and
// its sketch is stored in dst.
func (r *Repairer) checkShard(ctx context.Context, ref fanout.Ref, i int, dst *sketch.Sketch) error {
	name := ref.Drives[i]
	err := r.hung.Call(ctx, name, shardmove.TransferTimeout(ref.Layout.ShardLen()), func(ctx context.Context) error {
		return r.cfg.Shards.CheckShard(ctx, ref, i, dst)
	})
	if k := kind.Of(err); k == kind.Corrupt || k == kind.NotFound {
		return errBadShard
	}
	return err
}

// rebuild writes all missing shards in one operation. If that operation times out, it is unknown
// which target drive is hung, so rebuild retries each target separately. The next attempt can then
// skip only the hung drive.
func (r *Repairer) rebuild(ctx context.Context, ref fanout.Ref, missing []int, targets []id.Drive) error {
	if len(missing) == 1 {
		return r.rebuildWithTimeout(ctx, ref, missing, targets, targets...)
	}
	err := r.rebuildWithTimeout(ctx, ref, missing, targets)
	if kind.Is(err, kind.Timeout) {
		for n := range missing {
			if ctx.Err() == nil && !r.hung.IsHung(targets[n]) {
				err = errors.Join(err, r.rebuildWithTimeout(ctx, ref, missing[n:n+1], targets[n:n+1], targets[n]))
			}
		}
	}
	return err
}

// rebuildWithTimeout rebuilds shards from the drives that are not hung. If the operation blocks,
// the drives in suspects are marked as hung.
func (r *Repairer) rebuildWithTimeout(ctx context.Context, ref fanout.Ref, missing []int, targets []id.Drive, suspects ...id.Drive) error {
	ctx, cancel := context.WithTimeout(ctx, shardmove.TransferTimeout(ref.Layout.ShardLen()))
	defer cancel()
	return r.hung.Do(ctx, shardmove.BlockedOn(suspects...), func(ctx context.Context) error {
		return r.cfg.Shards.Rebuild(ctx, r.hung.ExcludeHung(ref), missing, targets)
	})
}
