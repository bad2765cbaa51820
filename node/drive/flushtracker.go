package drive

import (
	"holdfast/node/drive/log"
)

// flushTracker tracks the shard log position up to which the index has been flushed to Badger's
// tables.
type flushTracker struct {
	pos       log.Pos // position known to be flushed
	bytes     int64   // number of log bytes up to pos
	next      log.Pos // becomes pos once Badger has flushed all transactions up to version
	nextBytes int64   // number of log bytes up to next
	version   uint64
}

func (t *flushTracker) flushedPos(d *Drive) log.Pos {
	if t.version > 0 && d.FlushedVersion() >= t.version {
		t.pos, t.bytes, t.version = t.next, t.nextBytes, 0
	}
	if t.version == 0 {
		t.next, t.nextBytes = d.index.Applied(), d.gc.written.Load()
		t.version = d.Version()
	}
	return t.pos
}

const (
	// maxReplayBytes is the approximate limit on how much of the shard log must be replayed after a
	// crash. At 500 MB/s, that takes a few seconds.
	maxReplayBytes = 1 << 30
	// replayCheckInterval is the number of bytes written to the log between two checks against
	// maxReplayBytes.
	replayCheckInterval = 128 << 20
)

// recordApplied counts n bytes of records applied to the index, and wakes the collector every
// replayCheckInterval bytes.
func (c *collector) recordApplied(n int64) {
	if now := c.written.Add(n); now/replayCheckInterval != (now-n)/replayCheckInterval {
		c.wake()
	}
}

// limitReplaySize forces a memtable flush if a crash would require replaying more than
// maxReplayBytes of the log. This can happen because one memtable can index many gigabytes of
// shards. Badger flushes only full memtables, so the memtable is padded until it is full.
func (d *Drive) limitReplaySize() error {
	if err := d.Failed(); err != nil {
		return nil
	}
	t := &d.gc.flushTracker
	t.flushedPos(d)
	if d.gc.written.Load()-t.bytes < maxReplayBytes {
		return nil
	}
	return d.db.FillMemtable()
}
