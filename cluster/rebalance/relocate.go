package rebalance

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

// relocation describes the move of a shard.
type relocation struct {
	index    int
	from, to id.Drive
}

func relocatedShard(ref fanout.Ref, m relocation) node.Shard {
	return ref.Layout.Shard(ref.Data, m.index)
}

// relocate transfers a shard to its new drive and updates its data record.
func (r *Rebalancer) relocate(ctx context.Context, ref fanout.Ref, m relocation) error {
	if r.hung.IsHung(m.to) { // the drive may have hung since the move was planned
		return kind.New(kind.Unavailable, "rebalance: drive %s is not responding", m.to)
	}
	size := ref.Layout.ShardLen()
	throttleTime := time.Duration(float64(size) * float64(maxConcurrentMoves*r.scale()) / float64(max(1, r.rateLimit())) * float64(time.Second))
	ctx, cancel := context.WithTimeout(ctx, shardmove.TransferTimeout(size)+2*throttleTime) // allow extra time for rate limiting
	defer cancel()
	waitingOn := new(atomic.Pointer[id.Drive]) // the drive to mark as hung if the transfer blocks
	err := r.hung.Do(ctx, func() []id.Drive { return []id.Drive{*waitingOn.Load()} }, func(ctx context.Context) error { return r.transferShard(ctx, ref, m, waitingOn) })
	if err != nil {
		return err
	}
	swapped, err := r.coordinator().SwapIn(ctx, ref, []shardmove.Move{{Index: m.index, To: m.to}})
	if swapped {
		r.leftovers.add(leftover{relocatedShard(ref, m), m.from}, r.cfg.Now().Add(r.cfg.ReclaimAfter))
	}
	return err
}

// transferShard copies a shard to its new drive. If the source cannot be read, it rebuilds the
// shard on the new drive instead. A rebuild that cannot be verified is left to package repair.
func (r *Rebalancer) transferShard(ctx context.Context, ref fanout.Ref, m relocation, waitingOn *atomic.Pointer[id.Drive]) error {
	waitingOn.Store(&m.to)
	sourceOnline := r.driveSets.Current().Alive(m.from) && !r.hung.IsHung(m.from)
	if sourceOnline {
		if readable, err := r.copyShard(ctx, ref, m, waitingOn); readable || ctx.Err() != nil {
			return err
		}
		waitingOn.Store(&m.to)
	}
	if err := r.limiter.WaitN(ctx, int(min(ref.Layout.ShardLen(), 1<<30))); err != nil {
		return err
	}
	err := r.cfg.Shards.RebuildVerified(ctx, r.hung.ExcludeHung(ref), []int{m.index}, []id.Drive{m.to})
	// Queue a repair only if the source drive is online. The data of an offline drive is queued
	// when that drive is marked as lost.
	if err != nil && sourceOnline {
		err = errors.Join(err, r.coordinator().QueueRepair(ctx, ref.Data.Group(), [][]byte{ref.Data[:]}))
	}
	return err
}

// copyShard streams a shard to another drive one block at a time, preserving each block's original
// checksum. The readable result is false if the source could not be read.
func (r *Rebalancer) copyShard(ctx context.Context, ref fanout.Ref, m relocation, waitingOn *atomic.Pointer[id.Drive]) (readable bool, err error) {
	from, ok := r.cfg.Drives.Drive(m.from)
	if !ok {
		return false, kind.New(kind.Unavailable, "rebalance: drive %s is unreachable", m.from)
	}
	to, ok := r.cfg.Drives.Drive(m.to)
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
		if err := r.limiter.WaitN(ctx, size); err != nil {
			return true, err
		}
		waitingOn.Store(&m.from)
		sum, err := from.ReadBlock(ctx, spec, n, 0, buf[:size])
		if err != nil {
			return false, err
		}
		waitingOn.Store(&m.to)
		if err := w.WriteBlock(ctx, buf[:size], sum); err != nil {
			return true, err
		}
	}
	return true, w.Commit(ctx)
}
