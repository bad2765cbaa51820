package drive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node/drive/log"
)

var (
	// errBadSector marks a read that keeps failing although the rest of the disk works.
	errBadSector = errors.New("bad sector")
	// ErrRaftLog marks damage that is in the Raft log rather than in the database.
	ErrRaftLog = errors.New("damaged raft log")
)

// A read that fails is repeated up to rereads times, rereadDelay apart, before the failure is
// attributed to a bad sector.
const rereads, rereadDelay = 2, time.Second

// IsDamage reports whether err proves that stored metadata is corrupt or permanently unreadable.
// A read that merely failed is no such proof.
func IsDamage(err error) bool {
	return kind.Is(err, kind.Corrupt) || errors.Is(err, log.ErrCorrupt) || errors.Is(err, errBadSector)
}

// SuggestsDamage reports whether err is a reason to set Config.Suspect for the next Open.
func SuggestsDamage(err error) bool { return IsDamage(err) || errors.Is(err, vfs.ErrUnreadable) }

// readConfirmed calls read, and retries it if it fails with vfs.ErrUnreadable. That failure counts
// as damage only if it persists, and the disk passes a probe after each attempt.
func (d *Drive) readConfirmed(ctx context.Context, read func() error) error {
	for attempt := 0; ; attempt++ {
		err := read()
		if !errors.Is(err, vfs.ErrUnreadable) || d.probeDisk() != nil {
			return err
		}
		if attempt == rereads {
			d.recordReadError(err)
			return fmt.Errorf("%w: %w", errBadSector, err)
		}
		if err := sleep(ctx, rereadDelay); err != nil {
			return err
		}
	}
}

// VerifyMetadata verifies the database and the Raft log. Use IsDamage to distinguish damage from a
// failure of the verification itself.
func (d *Drive) VerifyMetadata(ctx context.Context) error {
	err := d.readConfirmed(ctx, func() error { return d.VerifyTables(ctx) })
	if d.verified.Store(err == nil); err != nil {
		return err
	}
	if err = d.readConfirmed(ctx, func() error { return d.VerifyRaftLog(ctx) }); IsDamage(err) {
		return fmt.Errorf("%w: %w", ErrRaftLog, err)
	}
	return err
}

// IsVerified reports whether the whole database has been read and found intact since Open, and no
// read has failed since then.
func (d *Drive) IsVerified() bool { return d.verified.Load() && d.Failed() == nil }

// reportSuspect calls Config.OnReopenNeeded if err suggests that the metadata is damaged.
func (d *Drive) reportSuspect(err error) {
	if !SuggestsDamage(err) {
		return
	}
	d.verified.Store(false)
	if IsDamage(err) {
		d.log.Error("metadata on the drive is corrupt", "error", err)
	} else {
		d.log.Warn("cannot read metadata on the drive; verifying it", "error", err)
	}
	if d.cfg.OnReopenNeeded != nil {
		d.cfg.OnReopenNeeded(d.ID(), err)
	}
}

// activeSegments is the number of segments at the end of the shard log that can have unsynced
// data: the current segment, its predecessor, and the segments that are prepared in advance.
const activeSegments = 4

// dropUnsyncedPages evicts the logs and the database from the page cache. After a failed fsync,
// Linux keeps pages that never reached the disk and marks them clean, even across a restart of the
// process. Recovery must not mistake them for stored data.
func (d *Drive) dropUnsyncedPages() error {
	for _, dir := range []string{badgerName, raftName, shardsName} {
		files, err := os.ReadDir(d.path(dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("drive: list %s: %w", dir, err)
		}
		if dir == shardsName { // segment numbers can outgrow their zero padding
			slices.SortStableFunc(files, func(a, b fs.DirEntry) int { return len(a.Name()) - len(b.Name()) })
			files = files[max(0, len(files)-activeSegments):]
		}
		for _, f := range files {
			if err := vfs.DropCache(filepath.Join(d.path(dir), f.Name())); err != nil {
				return fmt.Errorf("drive: evict cached pages: %w", err)
			}
		}
	}
	return nil
}
