package drive

import (
	"holdfast/node/drive/log"
)

// flushTracker tracks the shard log position up to which the index has been flushed to Badger's
// tables.
type tables struct {
	pos     log.Pos // position known to be flushed
	bytes   int64   // log bytes up to pos
	next    log.Pos // position that is flushed once version is
	ahead   int64   // log bytes up to next
	version uint64
}

func (t *tables) held(d *Drive) log.Pos {
	if t.version > 0 && d.Flushed() >= t.version {
		t.pos, t.bytes, t.version = t.next, t.ahead, 0
	}
	if t.version == 0 {
		t.next, t.ahead = d.index.Applied(), d.gc.written.Load()
		t.version = d.Version()
	}
	return t.pos
}

const (
	// maxReplayBytes is the approximate limit on how much of the shard log must be replayed after a
	// crash. At 500 MB/s, that takes a few seconds.
	maxReplay = 1 << 30
	// replayCheckInterval is the number of log bytes between checks of maxReplayBytes.
	replayStep = 128 << 20
)

// recordApplied counts n bytes of records applied to the index, and wakes the collector every
// replayCheckInterval bytes.
func (c *collector) wrote(n int64) {
	if now := c.written.Add(n); now/replayStep != (now-n)/replayStep {
		c.wake()
	}
}

// limitReplaySize forces a memtable flush if more than maxReplayBytes of the log would have to be
// replayed. Badger only flushes full memtables, and one memtable can index many gigabytes of
// shards, so the memtable is padded until it is full.
func (d *Drive) shortenReplay() error {
	if err := d.Failed(); err != nil {
		return nil
	}
	t := &d.gc.tables
	t.held(d)
	if d.gc.written.Load()-t.bytes < maxReplay {
		return nil
	}
	return d.db.FillMemtable()
}
