package fanout

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

const (
	// maxConcurrentReadRepairs is the maximum number of read repairs in progress. Additional
	// repairs are skipped. The next read of the same data triggers a skipped repair again.
	maxConcurrentReadRepairs = 4
	// The timeout for repairing a shard is readRepairBaseTimeout plus one second per
	// readRepairMinRate bytes. It is generous because the repair reads from many drives.
	readRepairBaseTimeout = time.Minute
	readRepairMinRate     = 1 << 20
)

// StartReadRepair repairs silently corrupted shards in place, in the background. The verdicts map
// lists the stripes to repair, by stripe number. Their corrupt blocks are rebuilt only from blocks
// that are known to be intact, because an unreadable block may be corrupt too. Other stripes are
// not modified, since they may have different corrupt shards. If no shard is corrupt, the bad data
// must have come from a cache, so the caches are invalidated.
//
// StartReadRepair does nothing if too many repairs are in progress, or if this data is already
// being repaired. The next reader will detect the corruption again.
func (f *Fanout) StartReadRepair(ref Ref, verdicts map[int]Verdict) {
	var corrupt []int
	for _, v := range verdicts {
		corrupt = append(corrupt, v.Corrupt...)
	}
	if len(corrupt) == 0 {
		f.InvalidateCaches(ref.Data)
		return
	}
	done := make(chan struct{})
	if _, busy := f.repairDone.LoadOrStore(ref.Data, done); busy {
		return
	}
	if f.activeRepairs.Add(1) > maxConcurrentReadRepairs {
		f.activeRepairs.Add(-1)
		f.repairDone.Delete(ref.Data)
		close(done)
		return
	}
	f.background.Go(func() {
		defer close(done)
		defer f.activeRepairs.Add(-1)
		defer f.repairDone.Delete(ref.Data)
		slices.Sort(corrupt)
		for _, i := range slices.Compact(corrupt) {
			if err := f.repairShard(ref, i, verdicts); err != nil {
				f.cfg.Logger.Warn("cannot repair a silently corrupted shard; the next read will retry", "data", ref.Data, "shard", i, "error", err)
			}
		}
	})
}

// repairShard repairs shard i. It times out even if the drive hangs and ignores the context. A hung
// drive receives no further repairs until its blocked operation returns.
func (f *Fanout) repairShard(ref Ref, i int, verdicts map[int]Verdict) error {
	ctx, cancel := context.WithTimeout(context.Background(), readRepairBaseTimeout+time.Duration(ref.Layout.ShardLen()/readRepairMinRate)*time.Second)
	done := make(chan error, 1)
	f.background.Go(func() {
		defer cancel()
		err := f.rewriteShard(ctx, ref, i, verdicts)
		// Invalidate the caches even on error, because the commit may have succeeded and only its
		// response may have been lost.
		f.InvalidateCaches(ref.Data)
		if err == nil {
			// Report the shard so that the repair worker compares the shards again.
			f.cfg.OnDamage(ref.Layout.Spec(ref.Data, i).Shard, ref.Drives[i], ErrReadRepaired)
			f.stats.readRepairs.Add(1)
			f.cfg.Logger.Info("repaired a silently corrupted shard", "data", ref.Data, "shard", i)
		}
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	late := time.NewTimer(extraBlockTimeout)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-late.C:
	}
	stuck := &f.health.forDrive(ref.Drives[i]).abandonedWrites
	stuck.Add(1)
	f.background.Go(func() {
		if err := <-done; err != nil {
			f.cfg.Logger.Debug("read repair failed after the drive stopped responding", "data", ref.Data, "shard", i, "error", err)
		}
		stuck.Add(-1)
	})
	return kind.New(kind.Timeout, "fanout: drive %s is not responding", ref.Drives[i])
}

// ErrReadRepaired is passed to Config.OnDamage after a read repair, so that the data is checked
// again.
var ErrReadRepaired = errors.New("repaired a silently corrupted shard")

// rewriteShard rewrites shard i. It replaces each block that fails its checksum or is listed as
// corrupt in verdicts.
func (f *Fanout) rewriteShard(ctx context.Context, ref Ref, i int, verdicts map[int]Verdict) error {
	drive, ok := f.cfg.Drives.Drive(ref.Drives[i])
	if !ok || f.health.forDrive(ref.Drives[i]).abandonedWrites.Load() > 0 {
		return kind.New(kind.Unavailable, "fanout: drive %s is unreachable", ref.Drives[i])
	}
	spec := ref.Layout.Spec(ref.Data, i)
	w, err := drive.Create(ctx, spec)
	if err != nil {
		return err
	}
	defer w.Abort()
	buf := node.AllocBlock(ref.Layout.BlockSize(0))
	for n := range ref.Layout.Stripes() {
		block := buf[:ref.Layout.BlockSize(n)]
		sum, err := drive.ReadBlock(ctx, spec, n, 0, block)
		if kind.Is(err, kind.Corrupt) || err == nil && slices.Contains(verdicts[n].Corrupt, i) {
			block, err = f.reconstructBlock(ctx, ref, n, i, verdicts[n].Intact)
			sum = node.Checksum(block)
		}
		if err == nil {
			err = w.WriteBlock(ctx, block, sum)
		}
		if err != nil {
			return err
		}
	}
	return w.Commit(ctx)
}

// reconstructBlock decodes one shard's block of a stripe from the shards listed in intact. It
// returns an error if too few of them are readable. If the list is nil, it uses all readable
// shards, provided that they are consistent.
func (f *Fanout) reconstructBlock(ctx context.Context, ref Ref, stripeIndex, shardIndex int, intact []int) ([]byte, error) {
	s, err := f.ReadStripe(ctx, ref, stripeIndex)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if intact == nil {
		if _, v, one := s.decodeUnambiguous(false); one {
			intact = v.Intact
		}
	}
	for shardIndex := range s.blocks {
		if !slices.Contains(intact, shardIndex) {
			s.blocks[shardIndex] = nil
		}
	}
	want := make([]bool, len(s.blocks))
	want[shardIndex] = true
	if err := s.codec.Reconstruct(s.blocks, want); err != nil {
		return nil, kind.Wrap(kind.Unavailable, err, "fanout: decode stripe %d of %s", stripeIndex, ref.Data)
	}
	return append(node.AllocBlock(0), s.blocks[shardIndex]...), nil
}

// InvalidateCaches evicts the cached blocks of a data ID on all nodes. It must be called after
// silently corrupted shards have been rewritten.
func (f *Fanout) InvalidateCaches(data id.Data) {
	f.EvictCached(data)
	if f.cfg.BroadcastInvalidation != nil {
		f.cfg.BroadcastInvalidation(data)
	}
}

// EvictCached removes the blocks of a data ID from this node's cache.
func (f *Fanout) EvictCached(data id.Data) {
	if f.cfg.Cache != nil {
		f.cfg.Cache.Invalidate(data)
	}
}

// WaitForReadRepair blocks until the read repair of the given data ID has finished. It returns
// immediately if no repair is in progress.
func (f *Fanout) WaitForReadRepair(ctx context.Context, data id.Data) error {
	done, busy := f.repairDone.Load(data)
	if !busy {
		return nil
	}
	select {
	case <-done.(chan struct{}):
		return nil
	case <-ctx.Done():
		return kind.Wrap(kind.Canceled, ctx.Err(), "fanout: canceled while waiting for read repair of %s", data)
	}
}
