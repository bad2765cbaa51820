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
	// blocksShare of the reserve, a quarter, may go to shards under way when others have taken their room: drives that share
	// a file system, logs that grow.
	blocksShare = 4
	// roomFor is how long an answer about that is believed.
	roomFor = 20 * time.Millisecond
	// roomPoll is how often AwaitRoom looks.
	roomPoll = 500 * time.Millisecond
)

// room says that too little is free for Badger's tables, or nil.
func (d *Drive) room() error { return d.free(d.space.reserve / tablesShare) }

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
