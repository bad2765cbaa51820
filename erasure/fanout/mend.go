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
	// maxConcurrentReadRepairs is the maximum number of read repairs in progress. Further requests
	// are dropped, and the next reader triggers them again.
	maxMending = 4
	// The timeout for repairing a shard is readRepairBaseTimeout plus one second per
	// readRepairMinRate bytes. It is generous because the repair reads from many drives.
	mendTime = time.Minute
	mendRate = 1 << 20
)

// StartReadRepair repairs silently corrupted shards in place, in the background. In each given
// stripe it rebuilds the corrupt blocks from the intact blocks only, because a block that the
// reader could not read may be corrupt too. Other stripes are not modified, since different shards
// may be corrupt there. If no shard is corrupt, the bad data came from a cache, so the caches are
// invalidated.
//
// It does nothing if too many repairs are in progress, or if this data is already being repaired.
// The next reader will detect the corruption again.
func (f *Fanout) Mend(ref Ref, stripes map[int]Verdict) {
	var wrong []int
	for _, v := range stripes {
		wrong = append(wrong, v.Wrong...)
	}
	if len(wrong) == 0 {
		f.Changed(ref.Data)
		return
	}
	ended := make(chan struct{})
	if _, busy := f.mended.LoadOrStore(ref.Data, ended); busy {
		return
	}
	if f.mending.Add(1) > maxMending {
		f.mending.Add(-1)
		f.mended.Delete(ref.Data)
		close(ended)
		return
	}
	f.background.Go(func() {
		defer close(ended)
		defer f.mending.Add(-1)
		defer f.mended.Delete(ref.Data)
		slices.Sort(wrong)
		for _, i := range slices.Compact(wrong) {
			if err := f.mendShard(ref, i, stripes); err != nil {
				f.cfg.Logger.Warn("cannot repair a silently corrupted shard; the next read will retry", "data", ref.Data, "shard", i, "error", err)
			}
		}
	})
}

// repairShard repairs shard i. It times out even if the drive hangs and ignores the context. Such a
// drive receives no further repairs until the call returns.
func (f *Fanout) mendShard(ref Ref, i int, stripes map[int]Verdict) error {
	ctx, cancel := context.WithTimeout(context.Background(), mendTime+time.Duration(ref.Layout.ShardLen()/mendRate)*time.Second)
	ended := make(chan error, 1)
	f.background.Go(func() {
		defer cancel()
		err := f.correct(ctx, ref, i, stripes)
		f.Changed(ref.Data) // even on error, because the response to a commit can be lost
		if err == nil {
			// makes the repair worker compare the shards again
			f.cfg.OnDamage(ref.Layout.Spec(ref.Data, i).Shard, ref.Drives[i], ErrMended)
			f.stats.mended.Add(1)
			f.cfg.Logger.Info("repaired a silently corrupted shard", "data", ref.Data, "shard", i)
		}
		ended <- err
	})
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	late := time.NewTimer(lateBlock)
	defer late.Stop()
	select {
	case err := <-ended:
		return err
	case <-late.C:
	}
	stuck := &f.health.of(ref.Drives[i]).stuck
	stuck.Add(1)
	f.background.Go(func() {
		if err := <-ended; err != nil {
			f.cfg.Logger.Debug("read repair failed on a drive that was hung", "data", ref.Data, "shard", i, "error", err)
		}
		stuck.Add(-1)
	})
	return kind.New(kind.Timeout, "fanout: drive %s is not responding", ref.Drives[i])
}

// ErrReadRepaired is passed to Config.OnDamage after a read repair, so that the data is checked
// again.
var ErrMended = errors.New("shard was silently corrupted and has just been repaired")

// rewriteShard rewrites shard i, replacing the blocks that are marked as corrupt in stripes or that
// fail their checksum.
func (f *Fanout) correct(ctx context.Context, ref Ref, i int, stripes map[int]Verdict) error {
	drive, ok := f.cfg.Drives.Drive(ref.Drives[i])
	if !ok || f.health.of(ref.Drives[i]).stuck.Load() > 0 {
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
		if kind.Is(err, kind.Damaged) || err == nil && slices.Contains(stripes[n].Wrong, i) {
			block, err = f.right(ctx, ref, n, i, stripes[n].Right)
			sum = node.SumOf(block)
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

// reconstructBlock decodes block i of stripe n from the intact shards. It returns an error if too
// few of them are readable. If intact is nil, it uses all readable shards, provided that they are
// consistent.
func (f *Fanout) right(ctx context.Context, ref Ref, n, i int, right []int) ([]byte, error) {
	s, err := f.ReadStripe(ctx, ref, n)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if right == nil {
		if _, v, one := s.Only(false); one {
			right = v.Right
		}
	}
	for i := range s.blocks {
		if !slices.Contains(right, i) {
			s.blocks[i] = nil
		}
	}
	want := make([]bool, len(s.blocks))
	want[i] = true
	if err := s.codec.Reconstruct(s.blocks, want); err != nil {
		return nil, kind.Wrap(kind.Unavailable, err, "fanout: decode stripe %d of %s", n, ref.Data)
	}
	return append(node.AllocBlock(0), s.blocks[i]...), nil
}

// InvalidateCaches evicts the cached blocks of a data ID on all nodes. It must be called after
// silently corrupted shards have been rewritten.
func (f *Fanout) Changed(data id.Data) {
	f.Forget(data)
	if f.cfg.Tell != nil {
		f.cfg.Tell(data)
	}
}

// EvictCached removes the blocks of a data ID from this node's cache.
func (f *Fanout) Forget(data id.Data) {
	if f.cfg.Cache != nil {
		f.cfg.Cache.Forget(data)
	}
}

// WaitForReadRepair blocks until any repair of data started by StartReadRepair has finished.
func (f *Fanout) Mended(ctx context.Context, data id.Data) error {
	ended, busy := f.mended.Load(data)
	if !busy {
		return nil
	}
	select {
	case <-ended.(chan struct{}):
		return nil
	case <-ctx.Done():
		return kind.Wrap(kind.Canceled, ctx.Err(), "fanout: wait for the rebuild of %s", data)
	}
}
