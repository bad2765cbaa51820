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

// applyPending applies all pending ops on the calling goroutine.
func (idx *Index) applyPending() error {
	for {
		batch, ok := idx.nextBatch()
		if !ok {
			return nil
		}
		if err := idx.apply(batch); err != nil {
			return err
		}
	}
}

// Submit queues the op for a log record. The op is applied later, but lookups see its effect
// immediately. Ops must be submitted in log order.
func (idx *Index) Submit(op Op) {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	switch op.Kind {
	case Put:
		idx.overlay[op.Shard.Shard] = overlayEntry{op.Pos, op.entry()}
	case Delete:
		for _, d := range op.Deleted {
			if d.At == op.Pos { // ignore copies of earlier deletions
				idx.overlay[d.Shard] = overlayEntry{op.Pos, nil}
			}
		}
	}
	idx.pending = append(idx.pending, op)
	switch {
	case len(idx.pending) >= applyThreshold:
		idx.wake()
	case !idx.armed && idx.timer != nil:
		idx.armed = true
		idx.timer.Reset(maxApplyDelay)
	}
}

func (idx *Index) wake() {
	wait.Signal(idx.wakeup)
}

// WaitForCapacity blocks while too many ops are pending. Call it before appending a record to the
// log.
func (idx *Index) WaitForCapacity(ctx context.Context) error {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	for len(idx.pending) > maxPending && idx.failed == nil && !idx.closed {
		stop := context.AfterFunc(ctx, func() { idx.mu.Lock(); idx.changed.Broadcast(); idx.mu.Unlock() })
		idx.changed.Wait()
		stop()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return idx.failed
}

// Flush waits until all submitted ops have been committed to Badger.
func (idx *Index) Flush() error {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	for (len(idx.pending) > 0 || idx.busy) && idx.failed == nil && !idx.closed {
		idx.wake()
		idx.changed.Wait()
	}
	return idx.failed
}

// Close applies the pending ops and stops the apply goroutine.
func (idx *Index) Close() error {
	if !idx.started {
		return nil
	}
	err := idx.Flush()
	idx.mu.Lock()
	idx.closed = true
	idx.changed.Broadcast()
	idx.mu.Unlock()
	idx.wake()
	<-idx.done
	idx.timer.Stop()
	return err
}

// run applies pending ops until the index is closed or fails.
func (idx *Index) run() {
	defer close(idx.done)
	for range idx.wakeup {
		idx.mu.Lock()
		idx.armed = false
		stop := idx.closed || idx.failed != nil
		idx.mu.Unlock()
		if stop {
			return
		}
		if err := idx.applyPending(); err != nil {
			idx.fail(err)
			return
		}
	}
}

func (idx *Index) fail(err error) {
	idx.mu.Lock()
	idx.failed = fmt.Errorf("index: stopped after a failure: %w", err)
	idx.changed.Broadcast()
	idx.mu.Unlock()
	if idx.cfg.OnFailure != nil {
		idx.cfg.OnFailure(err)
	}
}

// nextBatch dequeues the ops for the next transaction.
func (idx *Index) nextBatch() ([]Op, bool) {
	idx.mu.Lock()
	defer idx.mu.Unlock()
	n, keys := 0, 0
	maxKeys := min(maxTxnKeys, int(idx.cfg.DB.Badger().MaxBatchCount()/2)) // tests use small memtables
	for n < len(idx.pending) && n < maxTxnOps && (n == 0 || keys+len(idx.pending[n].Deleted) < maxKeys) {
		keys += 1 + len(idx.pending[n].Deleted)
		n++
	}
	if n == 0 {
		return nil, false
	}
	batch := idx.pending[:n:n]
	idx.pending = idx.pending[n:]
	if len(idx.pending) == 0 {
		idx.pending = nil // release the backing array
	}
	idx.busy = true
	return batch, true
}

// batchChanges accumulates the changes that one transaction makes to the index's state and
// statistics.
type batchChanges struct {
	txn             *kv.Txn
	state           state
	statsDeltas     map[uint64]SegmentStats // changes to the statistics, keyed by segment
	removedSegments []uint64
	freed           []*Entry
	stale           []Deletion
	bytes           int64 // total size of the records
	hasGarbage      bool
}

func (c *batchChanges) addStats(segment uint64, delta SegmentStats) {
	c.statsDeltas[segment] = c.statsDeltas[segment].add(delta)
}

func (idx *Index) apply(batch []Op) error {
	txn := idx.cfg.DB.Begin(true)
	defer txn.Discard()
	c := &batchChanges{txn: txn, statsDeltas: make(map[uint64]SegmentStats)}
	idx.mu.Lock()
	n := min(len(idx.removedSegments), maxTxnRemovals)
	c.state, c.removedSegments, idx.removedSegments = idx.state, idx.removedSegments[:n], idx.removedSegments[n:]
	idx.mu.Unlock()
	for i := range batch {
		c.bytes += batch[i].Bytes
		if err := idx.applyOp(c, &batch[i]); err != nil {
			return err
		}
	}
	last := batch[len(batch)-1].Pos
	c.hasGarbage = c.hasGarbage || last.Segment != c.state.applied.Segment
	c.state.applied = last
	if err := idx.writeStats(c); err != nil {
		return err
	}
	for _, e := range c.freed {
		if err := idx.cfg.FreeBlob(e); err != nil {
			return err
		}
	}
	if err := txn.Commit(); err != nil {
		return fmt.Errorf("index: commit: %w", err)
	}
	idx.finishBatch(batch, c)
	return nil
}

// writeStats adds the updated segment statistics and index state to the transaction.
func (idx *Index) writeStats(c *batchChanges) error {
	for _, segment := range c.removedSegments {
		if err := c.txn.Delete(statsKey(segment)); err != nil {
			return fmt.Errorf("index: delete stats of segment %d: %w", segment, err)
		}
	}
	for segment, d := range c.statsDeltas {
		f := idx.Segment(segment).add(d)
		if err := c.txn.Set(statsKey(segment), f.encode()); err != nil {
			return fmt.Errorf("index: write stats of segment %d: %w", segment, err)
		}
	}
	state := c.state.encode()
	if r := idx.replaying; r != nil && r.start.IsZero() {
		state = append(state, rebuildMark)
	}
	if err := c.txn.Set([]byte(stateKey), state); err != nil {
		return fmt.Errorf("index: write log position: %w", err)
	}
	return nil
}

// finishBatch publishes the state of a committed transaction, removes its ops from the overlay, and
// runs the callbacks.
func (idx *Index) finishBatch(batch []Op, c *batchChanges) {
	idx.mu.Lock()
	idx.state = c.state
	for segment, d := range c.statsDeltas {
		s := idx.segments.get(segment)
		s.SegmentStats = s.add(d)
		idx.segments.set(s)
	}
	for i := range batch {
		op := &batch[i]
		if op.Kind == Put {
			idx.removeFromOverlay(op.Shard.Shard, op.Pos)
		}
		for _, d := range op.Deleted {
			idx.removeFromOverlay(d.Shard, op.Pos)
		}
	}
	idx.cache.invalidate()
	idx.busy = false
	idx.changed.Broadcast()
	idx.mu.Unlock()
	if idx.replaying != nil {
		return
	}
	for _, s := range c.stale {
		if idx.cfg.OnStaleCopy != nil {
			idx.cfg.OnStaleCopy(s)
		}
	}
	if idx.cfg.OnApplied != nil {
		idx.cfg.OnApplied(c.bytes)
	}
	if c.hasGarbage && idx.cfg.OnGarbage != nil {
		idx.cfg.OnGarbage()
	}
}

func (idx *Index) removeFromOverlay(s node.Shard, pos log.Pos) {
	if o, ok := idx.overlay[s]; ok && o.pos == pos {
		delete(idx.overlay, s)
	}
}

func (idx *Index) applyOp(c *batchChanges, op *Op) error {
	if op.Kind == Delete {
		c.addStats(op.Pos.Segment, SegmentStats{Deletions: op.Bytes})
		for _, d := range op.Deleted {
			if err := idx.applyDeletion(c, d); err != nil {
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
	if op.Kind == Copy && !idx.isValidCopy(e, old) {
		if r := idx.replaying; old == nil && r == nil {
			c.stale = append(c.stale, staleCopyDeletion(e))
		} else if old == nil && r.isDeleted(e) && len(r.stale) < maxStaleCopies {
			r.stale[staleCopyDeletion(e)] = struct{}{}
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

func (idx *Index) applyDeletion(c *batchChanges, d Deletion) error {
	if r := idx.replaying; r != nil {
		r.addDeletion(d)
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

// removeEntry subtracts e from the statistics. It also schedules the removal of e's blob file,
// unless the file's number is keepBlob.
func (c *batchChanges) removeEntry(e *Entry, keepBlob uint64) {
	c.addStats(e.Location.Segment, SegmentStats{Shards: -int64(e.Bytes)})
	c.hasGarbage = true
	c.state.shards--
	if e.Blob != 0 && e.Blob != keepBlob {
		c.freed = append(c.freed, e)
	}
}
