package drive

import (
	"holdfast/node/drive/log"
)

// flushTracker tracks how much of the shard log is covered by index entries that have been flushed
// to Badger's tables.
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
	// replayCheckInterval is the number of bytes written to the log between checks of
	// maxReplayBytes.
	replayCheckInterval = 128 << 20
)

// recordApplied records that n more bytes of the log have been applied to the index. It wakes the
// collector after every replayCheckInterval bytes.
func (c *collector) recordApplied(n int64) {
	if now := c.written.Add(n); now/replayCheckInterval != (now-n)/replayCheckInterval {
		c.wake()
	}
}

// limitReplaySize forces a memtable flush if more than maxReplayBytes of the log would have to be
// replayed after a crash. The limit is needed because one memtable can index many gigabytes of
// shards. Badger flushes only full memtables, so this method fills the memtable with padding.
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
