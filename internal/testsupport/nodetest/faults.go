package nodetest

import (
	"context"
	"math/rand/v2"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
)

// Op identifies a drive operation for fault injection.
type Op int

// Operations into which faults can be injected.
const (
	Create Op = iota
	Write
	Commit
	Read
	Stat
	Verify
	Delete
	List
	Prefetch
	numOps
)

// fault holds the faults to inject into one operation. The delay is applied first, then the hang,
// and then the error.
type fault struct {
	delay time.Duration
	hold  chan struct{} // closed to release hung calls
	err   error
	after int // number of calls that succeed before err is returned
}

// injectFaults counts a call of op and applies the faults configured for it.
func (d *Drive) injectFaults(ctx context.Context, op Op) error {
	d.mu.Lock()
	f := &d.faults[op]
	d.calls[op]++
	delay, hold, err, out := f.delay, f.hold, f.err, d.offline
	if err != nil && f.after > 0 {
		f.after--
		err = nil
	}
	d.mu.Unlock()
	if delay > 0 {
		t := time.NewTimer(delay)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return kind.Wrap(kind.Canceled, ctx.Err(), "nodetest: canceled")
		}
	}
	if hold != nil {
		<-hold // ignores ctx, like a system call on a hung disk
	}
	if out {
		return kind.New(kind.Unavailable, "nodetest: the drive is offline")
	}
	return err
}

// Fail makes calls of op return err after the given number of successful calls. A nil err clears
// the fault.
func (d *Drive) Fail(op Op, err error, successes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults[op].err, d.faults[op].after = err, successes
}

// SetDelay delays each call of op by the given duration, or until its context is done.
func (d *Drive) SetDelay(op Op, delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults[op].delay = delay
}

// Hang makes calls of op block, ignoring their context, until release is called.
func (d *Drive) Hang(op Op) (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	hold := make(chan struct{})
	d.faults[op].hold = hold
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.faults[op].hold == hold {
			d.faults[op].hold = nil
		}
		close(hold)
	}
}

// SetOffline takes the drive offline or brings it back online.
func (d *Drive) SetOffline(offline bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.offline = offline
}

// Calls returns the number of times that op has been called.
func (d *Drive) Calls(op Op) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls[op]
}

// Contents returns the stored shards, and the number of writers that have been neither committed
// nor aborted.
func (d *Drive) Contents() (shards []node.Shard, openWriters int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for s := range d.shards {
		shards = append(shards, s)
	}
	return shards, d.openWriters
}

// modifyShard replaces a stored shard with a modified copy, so that reads in progress are
// unaffected. It reports whether the shard exists.
func (d *Drive) modifyShard(s node.Shard, change func(*storedShard)) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.shards[s]
	if old == nil {
		return false
	}
	next := &storedShard{spec: old.spec, sums: append([]uint64(nil), old.sums...)}
	for _, b := range old.blocks {
		next.blocks = append(next.blocks, append([]byte(nil), b...))
	}
	change(next)
	d.shards[s] = next
	return true
}

// FlipBit inverts one bit of the byte at off in a stored block. It reports whether that byte
// exists.
func (d *Drive) FlipBit(s node.Shard, block, off int) bool {
	done := false
	return d.modifyShard(s, func(st *storedShard) {
		if block < len(st.blocks) && off < len(st.blocks[block]) {
			st.blocks[block][off] ^= 1 << (off % 8)
			done = true
		}
	}) && done
}

// ForgeBlock replaces a stored block with random data and a matching checksum, as if the drive had
// been sent the wrong data. It reports whether the block exists.
func (d *Drive) ForgeBlock(s node.Shard, block int) bool {
	done := false
	return d.modifyShard(s, func(st *storedShard) {
		if block < len(st.blocks) && len(st.blocks[block]) > 0 {
			rand.NewChaCha8([32]byte{s.Index, byte(block), 7}).Read(st.blocks[block])
			st.sums[block] = blockChecksum(s, block, st.blocks[block])
			done = true
		}
	}) && done
}

// Truncate removes the last block of a shard. It reports whether the shard exists.
func (d *Drive) Truncate(s node.Shard) bool {
	return d.modifyShard(s, func(st *storedShard) {
		if last := len(st.blocks) - 1; last >= 0 {
			st.blocks = st.blocks[:last]
		}
	})
}

// Zero overwrites all blocks of a shard with zeros. It reports whether the shard exists.
func (d *Drive) Zero(s node.Shard) bool {
	return d.modifyShard(s, func(st *storedShard) {
		for _, b := range st.blocks {
			clear(b)
		}
		clear(st.sums)
	})
}

// ModifySpec changes the stored geometry of a shard, to simulate a stale shard. It reports whether
// the shard exists.
func (d *Drive) ModifySpec(s node.Shard, change func(*node.Spec)) bool {
	return d.modifyShard(s, func(st *storedShard) { change(&st.spec) })
}

// Misdirect simulates a misdirected write. It copies srcShard from the drive src and stores it on
// d, unchanged, under the ID dstShard. It reports whether srcShard exists.
func (d *Drive) Misdirect(src *Drive, srcShard, dstShard node.Shard) bool {
	st, err := src.getShard(srcShard)
	if err != nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shards[dstShard] = st
	return true
}

// Drop removes a shard, bypassing fault injection.
func (d *Drive) Drop(s node.Shard) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.shards, s)
}
