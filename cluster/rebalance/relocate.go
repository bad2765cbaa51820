package rebalance

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

// moveGroups scans the groups again and performs all possible moves. It returns the number of
// shards moved.
func (b *Rebalancer) move(ctx context.Context, groups []uint32, key situation) (moved int64, err error) {
	var done atomic.Int64
	for _, g := range groups {
		var tasks sync.WaitGroup
		slots := make(chan struct{}, parallel)
		_, err := b.walk(ctx, g, key, func(p *planner, ref fanout.Ref) error {
			moves := p.plan(ref).moves
			if !slices.ContainsFunc(moves, func(m relocation) bool { return !m.to.IsZero() }) {
				return nil
			}
			switch {
			case b.paused():
				return errChanged
			case !b.leads(g):
				return errNotLed
			}
			slots <- struct{}{}
			tasks.Go(func() {
				defer func() { <-slots }()
				done.Add(b.moveData(ctx, p, ref, moves))
			})
			return ctx.Err()
		})
		tasks.Wait()
		if err != nil && !errors.Is(err, errNotLed) {
			return done.Load(), err
		}
	}
	return done.Load(), nil
}

// moveData moves the shards of one data ID sequentially. Each swap is conditional on the whole
// record, and sequential moves minimize the impact on readers that hold an older record.
func (b *Rebalancer) moveData(ctx context.Context, p *planner, ref fanout.Ref, moves []relocation) (moved int64) {
	for _, m := range moves {
		if m.to.IsZero() || b.old.holds(ref, m) || b.hung.By(m.to) || b.hung.By(m.from) && !m.leaves {
			continue
		}
		err := b.relocate(ctx, p, ref, m)
		switch {
		case err == nil:
			b.relocated(m, ref.Layout.ShardLen())
			ref.Drives = append([]id.Drive(nil), ref.Drives...)
			ref.Drives[m.index] = m.to
			moved++
		// changed or deleted concurrently
		case ctx.Err() != nil, kind.Is(err, kind.Conflict), kind.Is(err, kind.NotFound):
			return moved
		case kind.Is(err, kind.Full):
			b.mu.Lock()
			b.refused[m.to] = b.cfg.Now()
			b.mu.Unlock()
			b.cfg.Logger.Warn("a drive is full; its shards stay on other drives", "drive", m.to)
			return moved
		default:
			b.cfg.Logger.Warn("cannot move a shard yet; retrying", "shard", shardOf(ref, m), "from", m.from, "to", m.to, "error", err)
			return moved
		}
	}
	return moved
}

func shardOf(ref fanout.Ref, m relocation) node.Shard {
	return node.Shard{Data: ref.Data, Index: uint8(m.index)}
}

// relocate transfers a shard to its new drive and updates its data record.
func (b *Rebalancer) relocate(ctx context.Context, p *planner, ref fanout.Ref, m relocation) error {
	size := ref.Layout.ShardLen()
	slow := time.Duration(float64(size) * float64(parallel) / float64(max(1, b.limit())) * float64(time.Second))
	ctx, cancel := context.WithTimeout(ctx, upkeep.Patience(size)+2*slow) // allow extra time for rate limiting
	defer cancel()
	at := new(atomic.Pointer[id.Drive]) // the drive to mark as hung if the transfer blocks
	err := b.hung.Do(ctx, func() []id.Drive { return []id.Drive{*at.Load()} }, func(ctx context.Context) error { return b.transfer(ctx, p, ref, m, at) })
	if err != nil {
		return err
	}
	swapped, err := b.keeper().SwapIn(ctx, ref, []upkeep.Move{{Index: m.index, To: m.to}})
	if swapped {
		b.old.add(leftover{shardOf(ref, m), m.from}, b.cfg.Now().Add(b.cfg.ReclaimAfter))
	}
	return err
}

// transferShard copies a shard to its new drive, or rebuilds it there if the source cannot be read.
// Rebuilds that cannot be verified are left to repair.
func (b *Rebalancer) transfer(ctx context.Context, p *planner, ref fanout.Ref, m relocation, at *atomic.Pointer[id.Drive]) error {
	at.Store(&m.to)
	there := p.fleet.Alive(m.from) && !b.hung.By(m.from)
	if there {
		if readable, err := b.copy(ctx, ref, m, at); readable || ctx.Err() != nil {
			return err
		}
		at.Store(&m.to)
	}
	if err := b.pace.take(ctx, int(min(ref.Layout.ShardLen(), 1<<30))); err != nil {
		return err
	}
	err := b.cfg.Shards.RebuildCompared(ctx, b.hung.Without(ref), []int{m.index}, []id.Drive{m.to})
	if err != nil && there { // If the source is offline, its data is queued when it is marked as lost.
		err = errors.Join(err, b.keeper().QueueRepair(ctx, ref.Data.Group(), [][]byte{ref.Data[:]}))
	}
	return err
}

// copyShard streams a shard to another drive one block at a time, preserving each block's original
// checksum. It returns readable as false if the source could not be read.
func (b *Rebalancer) copy(ctx context.Context, ref fanout.Ref, m relocation, at *atomic.Pointer[id.Drive]) (readable bool, err error) {
	from, ok := b.cfg.Drives.Drive(m.from)
	if !ok {
		return false, kind.New(kind.Unavailable, "rebalance: drive %s is unreachable", m.from)
	}
	to, ok := b.cfg.Drives.Drive(m.to)
	if !ok {
		return true, kind.New(kind.Unavailable, "rebalance: drive %s is unreachable", m.to)
	}
	spec := ref.Layout.Spec(ref.Data, m.index)
	w, err := to.Create(ctx, spec)
	if err != nil {
		return true, err
	}
	defer w.Abort()
	var buf []byte
	for n := range spec.Blocks() {
		size := spec.BlockSize(n)
		if buf == nil {
			buf = node.AllocBlock(size) // the first block is the largest
		}
		if err := b.pace.take(ctx, size); err != nil {
			return true, err
		}
		at.Store(&m.from)
		sum, err := from.ReadBlock(ctx, spec, n, 0, buf[:size])
		if err != nil {
			return false, err
		}
		at.Store(&m.to)
		if err := w.WriteBlock(ctx, buf[:size], sum); err != nil {
			return true, err
		}
	}
	return true, w.Commit(ctx)
}
