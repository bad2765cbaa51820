package drive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"holdfast/internal/vfs"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
)

// A live copy is a file-by-file copy of a running drive. Each of its files is from a different
// moment, so it can be inconsistent in ways that a crash cannot cause. The first Open repairs it; see
// docs/decisions/live-copies.md.

// missingLogsCause is the usual reason why log segments are missing.
const missingLogsCause = `a backup or cleanup job probably excluded or deleted "*.log", but these files hold objects and metadata`

// flushPollInterval is how often flushDatabase checks its progress.
const flushPollInterval = 20 * time.Millisecond

// openContents opens the database and the shards, and repairs them if the drive is a live copy.
func (d *Drive) openContents(ctx context.Context) error {
	was, isCopy, err := d.loadOrigin()
	if err != nil {
		return err
	}
	if d.lacksAllLogs(&was) {
		if isCopy {
			return fmt.Errorf("drive: %s has no log files in %s/ and %s/: %s. Restore a complete copy. To continue without them, delete %s and run `holdfast admin revive`",
				d.cfg.Path, shardsName, raftName, missingLogsCause, d.path(OriginName))
		}
		d.log.Error("the drive has no log files: " + missingLogsCause)
	}
	hasMarker := d.readShutdownMarker()
	if isCopy { // needs the marker again if it is interrupted
		if err := d.setAsideLaterSegments(&was); err != nil {
			return fmt.Errorf("drive: set aside log segments that are newer than the copy: %w", err)
		}
	}
	if hasMarker { // the next shutdown counts as clean only if Close writes a new marker
		if err := d.removeDurably(cleanName); err != nil {
			return err
		}
	}
	if isCopy {
		if was.Running {
			return d.openLiveCopy(ctx, was.HeldSince)
		}
		d.deferred.sweepPending.Store(true) // the copy may have blob files that the original has deleted
	}
	if !d.clean {
		if err := d.dropUnsyncedPages(); err != nil {
			return err
		}
	}
	if err := d.openBadger(ctx); err != nil {
		return err
	}
	if err := d.openShards(ctx); err != nil {
		return err
	}
	return d.updateOrigin(func(o *origin) { o.Running, o.HeldSince = true, time.Time{} })
}

// lacksAllLogs reports whether the drive has no log segments, although it has the directory of a log
// that had some and is needed.
func (d *Drive) lacksAllLogs(was *origin) (lacks bool) {
	for _, name := range []string{raftName, shardsName} {
		last, err := log.LastSegment(d.cfg.FS, d.path(name))
		if last > 0 {
			return false
		}
		lacks = lacks || err == nil && !was.Logs[name].IsZero() && (name == shardsName || was.HeldSince.IsZero())
	}
	return lacks
}

// setAsideLaterSegments moves away the segments that do not continue the copied logs. They remain if a
// copy is restored over a newer drive, and their records would delete restored shards. It does nothing
// unless the recorded ends of the logs are known to cover everything that the copy needs.
func (d *Drive) setAsideLaterSegments(was *origin) error {
	var names []string
	if end := d.lastShutdown.raftEnd.At; !was.Running && !end.IsZero() && end == was.Logs[raftName] { // older releases update only the marker
		names = []string{raftName, shardsName}
	} else if !was.HeldSince.IsZero() {
		names = []string{shardsName}
	}
	for _, name := range names {
		paths, err := log.FindDetachedSegments(d.logConfig(name), was.Logs[name].Segment)
		if err == nil && len(paths) > 0 {
			err = d.moveFilesAside(name, paths)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveFilesAside moves files from the directory with the given name to a new ".damaged" directory.
func (d *Drive) moveFilesAside(name string, paths []string) error {
	aside, err := d.unusedAsidePath(name)
	if err == nil {
		err = vfs.MkdirAllSync(d.cfg.FS, aside)
	}
	for i := 0; err == nil && i < len(paths); i++ {
		err = d.cfg.FS.Rename(paths[i], filepath.Join(aside, filepath.Base(paths[i])))
	}
	if err != nil {
		return err
	}
	d.log.Warn("files that do not continue the copy were set aside", "to", aside, "files", len(paths))
	return errors.Join(d.cfg.FS.SyncDir(aside), d.cfg.FS.SyncDir(d.path(name)))
}

// openLiveCopy repairs and opens a live copy. If it is interrupted, the next Open repeats it.
func (d *Drive) openLiveCopy(ctx context.Context, heldSince time.Time) error {
	d.log.Warn("the drive was copied from a running server; rebuilding its shard index", "backup_hold", !heldSince.IsZero())
	d.clean, d.lastShutdown = false, shutdownMarker{} // the marker can only be left over from an earlier copy
	for name, repair := range map[string]func() error{
		badgerName: func() error { return d.repairCopiedDatabase(ctx) },
		raftName:   d.repairCopiedRaftLog,
	} {
		_, err := d.cfg.FS.Stat(d.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		reason := errors.New("it can reference shards that were written after the backup began")
		if heldSince.IsZero() {
			if reason = repair(); reason == nil {
				continue
			} else if !IsDamage(reason) {
				return fmt.Errorf("drive: repair the copy of %s: %w", d.path(name), reason)
			}
		}
		aside, err := d.renameAside(name)
		if err != nil {
			return err
		}
		d.log.Warn("copied metadata was set aside", "to", aside, "reason", reason)
	}
	if err := d.openBadger(ctx); err != nil {
		return err
	}
	if err := d.rebuildIndex(ctx); err != nil {
		return err
	}
	return d.updateOrigin(func(o *origin) {
		if !o.Copied || !heldSince.IsZero() {
			o.CopyHeldSince = heldSince
		}
		o.Copied, o.HeldSince = true, time.Time{}
	})
}

// rebuildIndex is like openShards, but durably discards the index, which can reference records that
// were not copied. It also requests a scrub.
func (d *Drive) rebuildIndex(ctx context.Context) error {
	hadIndex, err := index.Clear(ctx, d.db)
	if err == nil && hadIndex {
		err = d.flushDatabase(ctx)
	}
	if d.recordShardLoss(); err != nil || d.Failed() != nil {
		return errors.Join(err, d.Failed())
	}
	d.fresh = true
	return d.openShards(ctx)
}

// flushDatabase waits until all committed transactions are in tables.
func (d *Drive) flushDatabase(ctx context.Context) error {
	version := d.Version()
	err := d.db.FillMemtable()
	for err == nil && d.FlushedVersion() < version {
		err = errors.Join(d.Failed(), sleep(ctx, flushPollInterval))
	}
	return err
}
