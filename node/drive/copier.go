package drive

import (
	"context"
	"errors"
	"slices"
	"sync"

	"holdfast/internal/buffer"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

// maxInflightCopyBytes limits the total size of copied records waiting to be written to the log.
const maxInflightCopyBytes = 4 << 20

// segmentCopier copies the live records of a segment to the end of the log.
type segmentCopier struct {
	d             *Drive
	ctx           context.Context
	needsDeletion func(index.Deletion) bool

	mu          sync.Mutex
	hasCapacity sync.Cond
	bytes       int64 // bytes in flight
	err         error
}

// copyIfLive copies one record of the segment if it is still needed.
func (c *segmentCopier) copyIfLive(pos log.Pos, recordKind uint8, payload []byte) error {
	if err := c.ctx.Err(); err != nil {
		return err
	}
	op, err := decodeRecord(pos, recordKind, payload)
	if errors.Is(err, shard.ErrCorrupt) {
		return nil
	}
	if err != nil {
		return err
	}
	if op.Kind == index.Delete {
		return c.copyDeletions(c.d.withoutIgnored(op.Deleted, pos))
	}
	e, ok, err := c.d.index.Get(op.Shard.Shard)
	if err != nil || !ok || e.Location != pos {
		return err
	}
	b := buffer.Get(len(payload))
	copy(*b, payload)
	h := op.Shard
	h.Origin = e.Origin
	h.Encode(*b)
	return c.append(kindShard, *b, func(o *index.Op) { o.Kind, o.Shard = index.Copy, h }, func() { buffer.Put(b) })
}

func (c *segmentCopier) copyDeletions(deletions []index.Deletion) error {
	deletions = slices.DeleteFunc(deletions, func(d index.Deletion) bool { return !c.needsDeletion(d) })
	if len(deletions) == 0 {
		return nil
	}
	return c.append(kindDelete, encodeDeletions(deletions), func(o *index.Op) { o.Kind, o.Deleted = index.Delete, deletions }, func() {})
}

// append submits a record to the shard log. It first waits if too many bytes are in flight. It
// calls fillOp to fill in the record's index operation, and releasePayload once the payload is no
// longer needed.
func (c *segmentCopier) append(recordKind uint8, payload []byte, fillOp func(*index.Op), releasePayload func()) error {
	size := log.RecordSize(len(payload))
	c.mu.Lock()
	for c.bytes > 0 && c.bytes+size > maxInflightCopyBytes {
		c.hasCapacity.Wait()
	}
	c.bytes += size
	err := c.err
	c.mu.Unlock()
	if err != nil {
		releasePayload()
		c.finishCopy(size, nil)
		return err
	}
	if err := c.d.index.WaitForCapacity(c.ctx); err != nil {
		releasePayload()
		c.finishCopy(size, nil)
		return err
	}
	c.d.shard.Append(recordKind, [][]byte{payload}, func(p log.Pos, err error) {
		if err == nil {
			op := index.Op{Pos: p, Bytes: size}
			fillOp(&op)
			c.d.index.Submit(op)
		}
		releasePayload()
		c.finishCopy(size, err)
	})
	return nil
}

// finishCopy subtracts size from the bytes in flight, and records err if it is the first error.
func (c *segmentCopier) finishCopy(size int64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes -= size
	if c.err == nil {
		c.err = err
	}
	c.hasCapacity.Broadcast()
}

// wait blocks until all copies have been written, and returns the first error.
func (c *segmentCopier) wait() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.bytes > 0 {
		c.hasCapacity.Wait()
	}
	return c.err
}
