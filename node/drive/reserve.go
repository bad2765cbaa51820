package drive

import (
	"context"
	"fmt"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/internal/vfs"
)

// New shards may not use the reserve, but deletions and essential metadata writes may. The reserve
// can still run out, usually because of other users of the file system, and Badger must never run
// out of space (see package kv). The drive therefore goes offline while there is still space for
// the tables that Badger may be writing, and is reopened once the reserve is free again.

const (
	// tablesReserveDivisor sets aside half of the reserve for Badger's tables.
	tablesReserveDivisor = 2
	// compactionReserveDivisor makes compactions leave a quarter of the reserve free.
	compactionReserveDivisor = 4
	// compactingTablesReserveDivisor replaces tablesReserveDivisor during a compaction, so that
	// only an eighth of the reserve must be free. The drive must not go offline for lack of space
	// that the compaction is about to free.
	compactingTablesReserveDivisor = 8
	// blocksReserveDivisor lets shard writes in progress use a quarter of the reserve. They need it
	// if the space set aside for them was taken by growing logs or by other drives on the same file
	// system.
	blocksReserveDivisor = 4
	// spaceCheckMaxAge is how long the space checks may reuse a measurement of the free space.
	spaceCheckMaxAge = 20 * time.Millisecond
	// spacePollInterval is how often WaitForSpace checks the free space.
	spacePollInterval = 500 * time.Millisecond
)

// checkSpace returns an error if there is not enough free space for Badger's tables.
func (d *Drive) checkSpace() error {
	if d.compactions != nil && d.compactions.Active() {
		return d.requireFreeBytes(d.space.reserve / compactingTablesReserveDivisor)
	}
	return d.requireFreeBytes(d.space.reserve / tablesReserveDivisor)
}

// checkSpaceForOpen is like checkSpace, but deletes unused tables if space is short. The output of
// an interrupted compaction may have used up the space, and Badger deletes that output only after
// it has opened the database.
func (d *Drive) checkSpaceForOpen() error {
	err := d.checkSpace()
	if kind.Is(err, kind.Full) && removeUnusedTables(d.path(badgerName)) {
		d.space.invalidate()
		return d.checkSpace()
	}
	return err
}

// checkSpaceForCompaction returns an error if a compaction must wait before it writes a table of n
// bytes.
func (d *Drive) checkSpaceForCompaction(n int64) error {
	return d.requireFreeBytes(d.space.reserve/compactionReserveDivisor + n)
}

// ballastFits implements kv.BallastConfig.Fits. New ballast may be allocated only if the drive
// remains writable afterwards. Ballast that was temporarily released may be refilled from the part
// of the reserve that is available to shard writes in progress.
func (d *Drive) ballastFits(n int64, refill bool) bool {
	free, _ := d.space.freeBytes(0) // on error, free is the last known value
	if refill {
		return free-n >= d.space.reserve-d.space.reserve/blocksReserveDivisor
	}
	return free-n >= d.space.resumeThreshold()
}

// syncBallast implements kv.BallastConfig.Sync.
func (d *Drive) syncBallast() {
	if d.space.qgroup != "" {
		commitBtrfsQuota(d.cfg.Path, d.space.qgroup)
	}
}

// spareSpace implements kv.Config.SpareSpace.
func (d *Drive) spareSpace() (bytes int64, lowOnSpace bool) {
	if d.Failed() != nil || d.space.usage().Free >= lowSpaceFactor*d.space.reserve {
		return 0, false
	}
	free, _ := d.space.freeBytes(0) // on error, free is the last known value
	return free - d.space.reserve/compactionReserveDivisor, true
}

// checkSpaceForBlock returns an error if a shard write in progress must stop for lack of space.
// Shard writes alone must never take the drive offline, because an offline drive cannot process the
// deletions that would free space.
func (d *Drive) checkSpaceForBlock() error {
	return d.requireFreeBytes(d.space.reserve - d.space.reserve/blocksReserveDivisor)
}

// requireFreeBytes returns a kind.Full error if fewer than minFree bytes are free.
func (d *Drive) requireFreeBytes(minFree int64) error {
	free, err := d.space.freeBytes(spaceCheckMaxAge)
	if err != nil {
		return fmt.Errorf("drive: get free space of %s: %w", d.cfg.Path, err)
	}
	if free < minFree {
		return kind.New(kind.Full, "drive: %s: %s; at least %s are needed", d.cfg.Path, d.space.formatFree(), quantity.FormatBytes(minFree))
	}
	return nil
}

// failIfLowOnSpace takes the drive offline and returns an error if there is not enough free space
// for Badger's tables. It is called before writes to Badger.
func (d *Drive) failIfLowOnSpace() error {
	err := d.checkSpace()
	if err != nil {
		d.Fail(err)
	}
	return err
}

// failIfNoSpaceToClose is like failIfLowOnSpace, but does not lower the threshold for a running
// compaction. Once the database is closing, compactions no longer wait for space.
func (d *Drive) failIfNoSpaceToClose() error {
	if err := d.requireFreeBytes(d.space.reserve / tablesReserveDivisor); err != nil {
		d.Fail(err)
		return err
	}
	return d.failIfLowOnSpace()
}

// IsOutOfSpace reports whether the drive is offline because its file system was full. Such a drive
// can be reopened without data loss.
func (d *Drive) IsOutOfSpace() bool { return isOutOfSpace(d.Failed()) }

func isOutOfSpace(err error) bool { return kind.Is(err, kind.Full) || vfs.IsFull(err) }

// CheckSpace returns a kind.Full error if a drive has less free space than its reserve. A nil
// result means that the drive can be opened.
func CheckSpace(cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	var s spaceTracker
	if err := s.init(cfg); err != nil {
		return err
	}
	return s.allocate(0)
}

// WaitForSpace calls the package-level WaitForSpace with this drive's configuration.
func (d *Drive) WaitForSpace(ctx context.Context) error { return WaitForSpace(ctx, d.cfg) }

// WaitForSpace blocks until CheckSpace no longer returns kind.Full. It always waits for at least
// spacePollInterval. Otherwise the caller would retry in a busy loop when a quota or the inodes are
// exhausted, because the file system then appears to have free space.
func WaitForSpace(ctx context.Context, cfg Config) error {
	tick := time.NewTicker(spacePollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive: wait for free space on %s", cfg.Path)
		case <-tick.C:
		}
		if err := CheckSpace(cfg); !kind.Is(err, kind.Full) {
			return err
		}
	}
}
