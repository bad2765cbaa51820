package index

import (
	"context"
	"errors"
	"fmt"

	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
)

// ErrClosed means that the index has been closed.
var ErrClosed = errors.New("index: closed")

// replayState holds the extra state needed to apply ops during a replay.
type replayState struct {
	from    log.Pos // records up to this position were already applied
	deleted map[node.Shard]log.Pos
}

// Replay applies the next log record during startup. Records that were already applied are skipped.
func (x *Index) Replay(op Op) error {
	if !x.replaying.from.Less(op.Pos) {
		return nil
	}
	x.pending = append(x.pending, op)
	if len(x.pending) < maxTxnOps {
		return nil
	}
	return x.applyPending()
}

// applyPending applies all pending ops on the calling goroutine.
func (x *Index) applyPending() error {
	for {
		batch, ok := x.nextBatch()
		if !ok {
			return nil
		}
		if err := x.apply(batch); err != nil {
			return err
		}
	}
}

// Submit queues the op for a log record to be applied, and makes its effect visible to lookups
// immediately. Ops must be submitted in log order.
func (x *Index) Submit(op Op) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch op.Kind {
	case Put:
		x.overlay[op.Shard.Shard] = overlayEntry{op.Pos, op.entry()}
	case Delete:
		for _, d := range op.Deleted {
			if d.At == op.Pos { // ignore copies of earlier deletions
				x.overlay[d.Shard] = overlayEntry{op.Pos, nil}
			}
		}
	}
	x.pending = append(x.pending, op)
	switch {
	case len(x.pending) >= applyThreshold:
		x.wake()
	case !x.armed && x.timer != nil:
		x.armed = true
		x.timer.Reset(maxApplyDelay)
	}
}

func (x *Index) wake() {
	wait.Signal(x.wakeup)
}

// WaitForCapacity blocks while too many ops are pending. Call it before appending a record to the
// log.
func (x *Index) WaitForCapacity(ctx context.Context) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for len(x.pending) > maxPending && x.failed == nil && !x.closed {
		stop := context.AfterFunc(ctx, func() { x.mu.Lock(); x.changed.Broadcast(); x.mu.Unlock() })
		x.changed.Wait()
		stop()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return x.failed
}

// Flush waits until all submitted ops have been committed to Badger.
func (x *Index) Flush() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for (len(x.pending) > 0 || x.busy) && x.failed == nil && !x.closed {
		x.wake()
		x.changed.Wait()
	}
	return x.failed
}

// Close applies the pending ops and stops the apply goroutine.
func (x *Index) Close() error {
	if !x.started {
		return nil
	}
	err := x.Flush()
	x.mu.Lock()
	x.closed = true
	x.changed.Broadcast()
	x.mu.Unlock()
	x.wake()
	<-x.done
	x.timer.Stop()
	return err
}

// run applies pending ops until the index is closed or fails.
func (x *Index) run() {
	defer close(x.done)
	for range x.wakeup {
		x.mu.Lock()
		x.armed = false
		stop := x.closed || x.failed != nil
		x.mu.Unlock()
		if stop {
			return
		}
		if err := x.applyPending(); err != nil {
			x.fail(err)
			return
		}
	}
}

func (x *Index) fail(err error) {
	x.mu.Lock()
	x.failed = fmt.Errorf("index: stopped after a failure: %w", err)
	x.changed.Broadcast()
	x.mu.Unlock()
	if x.cfg.OnFailure != nil {
		x.cfg.OnFailure(err)
	}
}

// nextBatch dequeues the ops for the next transaction.
func (x *Index) nextBatch() ([]Op, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n, keys := 0, 0
	for n < len(x.pending) && n < maxTxnOps && (n == 0 || keys+len(x.pending[n].Deleted) < maxTxnKeys) {
		keys += 1 + len(x.pending[n].Deleted)
		n++
	}
	if n == 0 {
		return nil, false
	}
	batch := x.pending[:n:n]
	x.pending = x.pending[n:]
	if len(x.pending) == 0 {
		x.pending = nil // release the backing array
	}
	x.busy = true
	return batch, true
}

// batchChanges accumulates the effects of one transaction on the index's state and statistics.
type batchChanges struct {
	txn             *kv.Txn
	state           state
	statsDeltas     map[uint64]SegmentStats // changes to the statistics, keyed by segment
	removedSegments []uint64
	freed           []uint64
	stale           []Deletion
	bytes           int64 // total size of the records
	hasGarbage      bool
}

func (c *batchChanges) addStats(segment uint64, d SegmentStats) {
	c.statsDeltas[segment] = c.statsDeltas[segment].add(d)
}

func (x *Index) apply(batch []Op) error {
	txn := x.cfg.DB.Begin(true)
	defer txn.Discard()
	c := &batchChanges{txn: txn, statsDeltas: make(map[uint64]SegmentStats)}
	x.mu.Lock()
	c.state, c.removedSegments, x.removedSegments = x.state, x.removedSegments, nil
	x.mu.Unlock()
	for i := range batch {
		c.bytes += batch[i].Bytes
		if err := x.applyOp(c, &batch[i]); err != nil {
			return err
		}
	}
	c.state.applied = batch[len(batch)-1].Pos
	if err := x.writeStats(c); err != nil {
		return err
	}
	for _, n := range c.freed {
		if err := x.cfg.FreeBlob(n); err != nil {
			return err
		}
	}
	if err := txn.Commit(); err != nil {
		return fmt.Errorf("index: commit: %w", err)
	}
	x.finishBatch(batch, c)
	return nil
}

// writeStats adds the updated segment statistics and index state to the transaction.
func (x *Index) writeStats(c *batchChanges) error {
	for _, segment := range c.removedSegments {
		if err := c.txn.Delete(statsKey(segment)); err != nil {
			return fmt.Errorf("index: delete stats of segment %d: %w", segment, err)
		}
	}
	for segment, d := range c.statsDeltas {
		x.mu.RLock()
		f := x.stats[segment].add(d)
		x.mu.RUnlock()
		if err := c.txn.Set(statsKey(segment), f.encode()); err != nil {
			return fmt.Errorf("index: write stats of segment %d: %w", segment, err)
		}
	}
	if err := c.txn.Set([]byte(stateKey), c.state.encode()); err != nil {
		return fmt.Errorf("index: write position: %w", err)
	}
	return nil
}

// finishBatch publishes the state of a committed transaction, removes its ops from the overlay, and
// runs the callbacks.
func (x *Index) finishBatch(batch []Op, c *batchChanges) {
	x.mu.Lock()
	x.state = c.state
	for segment, d := range c.statsDeltas {
		x.stats[segment] = x.stats[segment].add(d)
	}
	for i := range batch {
		op := &batch[i]
		if op.Kind == Put {
			x.removeFromOverlay(op.Shard.Shard, op.Pos)
		}
		for _, d := range op.Deleted {
			x.removeFromOverlay(d.Shard, op.Pos)
		}
	}
	x.cache.invalidate()
	x.busy = false
	x.changed.Broadcast()
	x.mu.Unlock()
	if x.replaying != nil {
		return
	}
	for _, s := range c.stale {
		if x.cfg.OnStaleCopy != nil {
			x.cfg.OnStaleCopy(s)
		}
	}
	if x.cfg.OnApplied != nil {
		x.cfg.OnApplied(c.bytes)
	}
	if c.hasGarbage && x.cfg.OnGarbage != nil {
		x.cfg.OnGarbage()
	}
}

func (x *Index) removeFromOverlay(s node.Shard, pos log.Pos) {
	if o, ok := x.overlay[s]; ok && o.pos == pos {
		delete(x.overlay, s)
	}
}

func (x *Index) applyOp(c *batchChanges, op *Op) error {
	if op.Kind == Delete {
		c.addStats(op.Pos.Segment, SegmentStats{Deletions: op.Bytes})
		for _, d := range op.Deleted {
			if err := x.applyDeletion(c, d); err != nil {
				return err
			}
		}
		return nil
	}
	e := op.entry()
	c.state.nextBlob = max(c.state.nextBlob, e.Blob+1)
	old, err := getEntry(c.txn, e.Shard)
	if err != nil {
		return err
	}
	if op.Kind == Copy && !x.isValidCopy(e, old) {
		if old == nil {
			c.stale = append(c.stale, Deletion{e.Shard, log.Pos{Segment: e.Origin.Segment, Offset: e.Origin.Offset + 1}})
		}
		return nil
	}
	if old != nil {
		c.removeEntry(old, e.Blob)
	}
	c.addStats(e.Location.Segment, SegmentStats{Shards: int64(e.Bytes)})
	c.state.shards++
	if err := c.txn.Set(entryKey(e.Shard), e.encode()); err != nil {
		return fmt.Errorf("index: set %s: %w", e.Shard, err)
	}
	return nil
}

// isValidCopy reports whether a copy made by garbage collection should be applied, given the
// shard's existing entry, which may be nil. See "Copies and deletions" in the package comment.
func (x *Index) isValidCopy(e, old *Entry) bool {
	r := x.replaying
	if r == nil || !r.from.Less(e.Origin) {
		return old != nil && old.Origin == e.Origin
	}
	return !e.Origin.Less(r.deleted[e.Shard]) && (old == nil || !e.Origin.Less(old.Origin))
}

func (x *Index) applyDeletion(c *batchChanges, d Deletion) error {
	if r := x.replaying; r != nil && r.deleted[d.Shard].Less(d.At) {
		r.deleted[d.Shard] = d.At
	}
	old, err := getEntry(c.txn, d.Shard)
	if err != nil || old == nil || !old.Origin.Less(d.At) {
		return err
	}
	c.removeEntry(old, 0)
	if err := c.txn.Delete(entryKey(d.Shard)); err != nil {
		return fmt.Errorf("index: delete %s: %w", d.Shard, err)
	}
	return nil
}

// removeEntry subtracts an entry from the statistics. It also schedules the entry's blob for
// removal, unless the blob's number is keepBlob.
func (c *batchChanges) removeEntry(e *Entry, keepBlob uint64) {
	c.addStats(e.Location.Segment, SegmentStats{Shards: -int64(e.Bytes)})
	c.hasGarbage = true
	c.state.shards--
	if e.Blob != 0 && e.Blob != keepBlob {
		c.freed = append(c.freed, e.Blob)
	}
}
