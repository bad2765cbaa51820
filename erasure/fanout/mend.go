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
	// maxMending bounds the rebuilds that readers have asked for and that are under way; the next reader asks again.
	maxMending = 4
	// A shard may take mendTime, and a second for each mendRate bytes: many drives are read for it.
	mendTime = time.Minute
	mendRate = 1 << 20
)

// Mend puts right in place what was stored wrong although its checksum is right: of each stripe the wrong shards, made from the right ones
// alone. One that the reader could not read may be wrong, too. No other block changes: elsewhere those shards may be right, and others
// wrong. If none is wrong, a reader had wrong bytes from memory, which are forgotten. It does not wait: while too many calls are under way, or one for the same data, it does nothing, and the
// next reader finds the shards again.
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
				f.cfg.Logger.Warn("a shard with wrong bytes could not be put right; the next reader tries again", "data", ref.Data, "shard", i, "error", err)
			}
		}
	})
}

// mendShard puts one shard right. It gives up when the drive hangs, which is deaf to a context: until the drive lets go, it gets no other.
func (f *Fanout) mendShard(ref Ref, i int, stripes map[int]Verdict) error {
	ctx, cancel := context.WithTimeout(context.Background(), mendTime+time.Duration(ref.Layout.ShardLen()/mendRate)*time.Second)
	ended := make(chan error, 1)
	f.background.Go(func() {
		defer cancel()
		err := f.correct(ctx, ref, i, stripes)
		f.Changed(ref.Data) // also after an error: the answer to a commit can get lost
		if err == nil {
			f.cfg.OnDamage(ref.Layout.Spec(ref.Data, i).Shard, ref.Drives[i], ErrMended) // which compares them once more
			f.stats.mended.Add(1)
			f.cfg.Logger.Info("put a shard right that was stored with wrong bytes", "data", ref.Data, "shard", i)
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
			f.cfg.Logger.Debug("a drive that hung has refused a shard that was to be put right", "data", ref.Data, "shard", i, "error", err)
		}
		stuck.Add(-1)
	})
	return kind.New(kind.Timeout, "fanout: drive %s hangs", ref.Drives[i])
}

// ErrMended is why repair looks at data again.
var ErrMended = errors.New("it was stored with wrong bytes, and has just been put right")

// correct writes shard i once more, with other blocks in the stripes where it is wrong or rotten.
func (f *Fanout) correct(ctx context.Context, ref Ref, i int, stripes map[int]Verdict) error {
	drive, ok := f.cfg.Drives.Drive(ref.Drives[i])
	if !ok || f.health.of(ref.Drives[i]).stuck.Load() > 0 {
		return kind.New(kind.Unavailable, "fanout: drive %s cannot be reached", ref.Drives[i])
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

// right is block i of a stripe, as the right ones tell it: an error if too few of them can be read now. Without a verdict,
// all are right, provided that they agree.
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
		return nil, kind.Wrap(kind.Unavailable, err, "fanout: stripe %d of %s", n, ref.Data)
	}
	return append(node.AllocBlock(0), s.blocks[i]...), nil
}

// Changed says that shards of a data ID have other bytes than before, because they were stored wrong.
func (f *Fanout) Changed(data id.Data) {
	f.Forget(data)
	if f.cfg.Tell != nil {
		f.cfg.Tell(data)
	}
}

// Forget drops what is remembered of a data ID here.
func (f *Fanout) Forget(data id.Data) {
	if f.cfg.Cache != nil {
		f.cfg.Cache.Forget(data)
	}
}

// Mended returns when no rebuild of a data ID that Mend has begun is under way.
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
