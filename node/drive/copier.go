package drive

import (
	"context"
	"errors"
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
	keepDeletions bool

	mu          sync.Mutex
	hasCapacity sync.Cond
	bytes       int64 // bytes in flight
	err         error
}

// copyIfLive copies one record of the segment if it is still needed.
func (m *segmentCopier) copyIfLive(p log.Pos, recordKind uint8, payload []byte) error {
	if err := m.ctx.Err(); err != nil {
		return err
	}
	op, err := decodeRecord(p, recordKind, payload)
	if errors.Is(err, shard.ErrCorrupt) {
		return nil
	}
	if err != nil {
		return err
	}
	if op.Kind == index.Delete {
		return m.copyDeletions(op.Deleted)
	}
	e, ok, err := m.d.index.Get(op.Shard.Shard)
	if err != nil || !ok || e.Location != p {
		return err
	}
	b := buffer.Get(len(payload))
	copy(*b, payload)
	h := op.Shard
	h.Origin = e.Origin
	h.Encode(*b)
	return m.append(kindShard, *b, func(o *index.Op) { o.Kind, o.Shard = index.Copy, h }, func() { buffer.Put(b) })
}

func (m *segmentCopier) copyDeletions(list []index.Deletion) error {
	if !m.keepDeletions {
		return nil
	}
	return m.append(kindDelete, encodeDeletions(list), func(o *index.Op) { o.Kind, o.Deleted = index.Delete, list }, func() {})
}

// append submits a record to the shard log, first waiting if too many bytes are in flight. The
// fillOp callback completes the index operation, and releasePayload is called once the payload is
// no longer needed.
func (m *segmentCopier) append(recordKind uint8, payload []byte, fill func(*index.Op), free func()) error {
	size := log.RecordSize(len(payload))
	m.mu.Lock()
	for m.bytes > 0 && m.bytes+size > maxInflightCopyBytes {
		m.hasCapacity.Wait()
	}
	m.bytes += size
	err := m.err
	m.mu.Unlock()
	if err != nil {
		free()
		m.finishCopy(size, nil)
		return err
	}
	if err := m.d.index.WaitForCapacity(m.ctx); err != nil {
		free()
		m.finishCopy(size, nil)
		return err
	}
	m.d.shard.Append(recordKind, [][]byte{payload}, func(p log.Pos, err error) {
		if err == nil {
			op := index.Op{Pos: p, Bytes: size}
			fill(&op)
			m.d.index.Submit(op)
		}
		free()
		m.finishCopy(size, err)
	})
	return nil
}

// finishCopy subtracts size from the bytes in flight, and records err if it is the first error.
func (m *segmentCopier) finishCopy(size int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes -= size
	if m.err == nil {
		m.err = err
	}
	m.hasCapacity.Broadcast()
}

// wait blocks until all copies have been written, and returns the first error.
func (m *segmentCopier) wait() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.bytes > 0 {
		m.hasCapacity.Wait()
	}
	return m.err
}
