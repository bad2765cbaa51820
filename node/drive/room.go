package drive

import (
	"context"
	"fmt"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/internal/vfs"
)

// The reserve keeps shards out; deletions and what the groups must write go on in it. But it can be used up, most of all by
// others on the same file system, and Badger must never meet a full one (package kv says why). So the drive goes out
// while there is still room for the tables that Badger may be making, and is opened anew when the reserve is there again.

const (
	// tablesShare of the reserve is for tables alone: a half.
	tablesShare = 2
	// compactionShare of the reserve, a quarter, is left free by compactions.
	compactionShare = 4
	// lastShare of the reserve, an eighth, replaces tablesShare during a compaction. The drive must
	// not go offline for space that the compaction is about to free.
	lastShare = 8
	// blocksShare of the reserve, a quarter, may go to shards under way when others have taken their room: drives that share
	// a file system, logs that grow.
	blocksShare = 4
	// roomFor is how long an answer about that is believed.
	roomFor = 20 * time.Millisecond
	// roomPoll is how often AwaitRoom looks.
	roomPoll = 500 * time.Millisecond
)

// room says that too little is free for Badger's tables, or nil.
func (d *Drive) room() error {
	if d.compactions != nil && d.compactions.Active() {
		return d.free(d.space.reserve / lastShare)
	}
	return d.free(d.space.reserve / tablesShare)
}

// roomToOpen is room for a drive that is being opened. An interrupted compaction may have taken
// the space, and Badger deletes its output only when it opens.
func (d *Drive) roomToOpen() error {
	err := d.room()
	if kind.Is(err, kind.Full) && removeUnusedTables(d.path(badgerName)) {
		d.space.forget()
		return d.room()
	}
	return err
}

// compactionRoom returns an error if a compaction must wait before it writes a table of n bytes.
func (d *Drive) compactionRoom(n int64) error { return d.free(d.space.reserve/compactionShare + n) }

// ballastFits implements kv.BallastConfig.Fits. New ballast must leave the drive writable. Ballast
// that was lent may return into the same part of the reserve that shards in progress can use.
func (d *Drive) ballastFits(n int64, refill bool) bool {
	free, _ := d.space.free(0) // after an error, the last known value
	if refill {
		return free-n >= d.space.reserve-d.space.reserve/blocksShare
	}
	return free-n >= d.space.eased()
}

// syncBallast implements kv.BallastConfig.Sync.
func (d *Drive) syncBallast() {
	if d.space.qgroup != "" {
		commitBtrfsQuota(d.cfg.Path, d.space.qgroup)
	}
}

// spare implements kv.Config.Spare.
func (d *Drive) spare() (bytes int64, short bool) {
	if d.Failed() != nil || d.space.now().Free >= tightReserves*d.space.reserve {
		return 0, false
	}
	free, _ := d.space.free(0) // after an error, the last known value
	return free - d.space.reserve/compactionShare, true
}

// blockRoom says that a shard under way must not go on, or nil. Only deletions make room, and a drive that is out takes none:
// shards alone must never be what takes it out.
func (d *Drive) blockRoom() error { return d.free(d.space.reserve - d.space.reserve/blocksShare) }

// free says that less than that is free, or nil.
func (d *Drive) free(least int64) error {
	free, err := d.space.free(roomFor)
	if err != nil {
		return fmt.Errorf("drive: room of %s: %w", d.cfg.Path, err)
	}
	if free < least {
		return kind.New(kind.Full, "drive: %s: %s; at least %s are needed", d.cfg.Path, d.space.left(), quantity.Text(least))
	}
	return nil
}

// tableRoom is room for those who are about to write to Badger: the drive goes out instead.
func (d *Drive) tableRoom() error {
	err := d.room()
	if err != nil {
		d.Fail(err)
	}
	return err
}

// closingRoom is tableRoom without the allowance for a compaction, which no longer waits for space
// once the database is closing.
func (d *Drive) closingRoom() error {
	if err := d.free(d.space.reserve / tablesShare); err != nil {
		d.Fail(err)
		return err
	}
	return d.tableRoom()
}

// OutOfRoom reports whether the drive is out because its file system was full: opened anew, it is as good as before.
func (d *Drive) OutOfRoom() bool { return outOfRoom(d.Failed()) }

func outOfRoom(err error) bool { return kind.Is(err, kind.Full) || vfs.IsFull(err) }

// Room says, with kind.Full, that a drive has not got its reserve, or nil: it may be opened.
func Room(cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	var s space
	if err := s.init(cfg); err != nil {
		return err
	}
	return s.admit(0)
}

// AwaitRoom is the function AwaitRoom for this drive.
func (d *Drive) AwaitRoom(ctx context.Context) error { return AwaitRoom(ctx, d.cfg) }

// AwaitRoom waits until Room has nothing against it, and roomPoll at least: where a quota or the inodes are used up, there seems to be room, and
// who opens the drive is back at once.
func AwaitRoom(ctx context.Context, cfg Config) error {
	tick := time.NewTicker(roomPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive: wait for room on %s", cfg.Path)
		case <-tick.C:
		}
		if err := Room(cfg); !kind.Is(err, kind.Full) {
			return err
		}
	}
}
