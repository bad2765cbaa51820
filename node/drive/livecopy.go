package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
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
	if !was.HeldSince.IsZero() {
		d.hold.Store(new(error))
		d.interrupted.Store(true)
	}
	hasMarker := d.readShutdownMarker()
	if isCopy && was.Running || was.Restore {
		return d.openLiveCopy(ctx, &was)
	}
	if isCopy {
		// This needs the marker again if it is interrupted. Older releases update only the marker.
		if end := d.lastShutdown.raftEnd.At; !end.IsZero() && end == was.Logs[raftName] {
			if err := d.setAsideLaterSegments(&was, raftName, shardsName); err != nil {
				return err
			}
		}
		d.deferred.sweepPending.Store(true) // the copy may have blob files that the original has deleted
	}
	if hasMarker { // the next shutdown counts as clean only if Close writes a new marker
		if err := d.removeDurably(cleanName); err != nil {
			return err
		}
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
	return d.updateOrigin(func(o *origin) { o.Running = true })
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

// setAsideLaterSegments moves away the segments that do not continue the named logs. They remain if a
// copy is restored over a newer drive. The recorded ends of the logs must cover all that the copy needs.
func (d *Drive) setAsideLaterSegments(was *origin, names ...string) error {
	for _, name := range names {
		paths, _, err := log.FindDetachedSegments(d.logConfig(name), was.Logs[name].Segment)
		if err == nil && len(paths) > 0 {
			err = d.moveFilesAside(name, paths)
		}
		if err != nil {
			return fmt.Errorf("drive: set aside log segments that are newer than the copy: %w", err)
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
func (d *Drive) openLiveCopy(ctx context.Context, was *origin) error {
	d.log.Warn("the drive was copied from a running server; rebuilding its shard index", "backup_hold", !was.HeldSince.IsZero())
	restored, err := d.repairMetadata(ctx, was)
	if err == nil && restored {
		err = d.setAsideLaterSegments(was, shardsName)
	}
	if err == nil {
		err = d.ignoreLaterDeletions(was)
	}
	if err == nil {
		d.clean, d.lastShutdown = false, shutdownMarker{} // the marker can only be a leftover
		err = d.removeDurably(cleanName)
	}
	if err == nil {
		err = d.openBadger(ctx)
	}
	if err == nil {
		err = d.rebuildIndex(ctx)
	}
	if err != nil {
		return err
	}
	return d.updateOrigin(func(o *origin) {
		if !o.Copied || !was.HeldSince.IsZero() {
			o.CopyHeldSince = was.HeldSince
		}
		if end := d.shard.End(); end.Less(o.IgnoreTo) {
			o.IgnoreTo = end
		}
		o.Copied, o.Restore, o.Restored = true, false, restored
	})
}

// repairMetadata makes the database and the Raft log of a live copy consistent. A copy from a hold keeps
// them if it can, because it may have been taken after a crash, and then has the only record of newer
// writes. restored reports whether such a copy is left with only the backups of the hold.
func (d *Drive) repairMetadata(ctx context.Context, was *origin) (restored bool, err error) {
	held, heldEnd, stoppedAt := !was.HeldSince.IsZero(), was.Logs[raftName], d.lastShutdown.raftEnd.At
	// A later shutdown shows that the metadata belongs to a directory over which the copy was restored.
	restored = was.Restore || held && !stoppedAt.IsZero() && !stoppedAt.Less(heldEnd)
	for _, name := range []string{raftName, badgerName} {
		if _, err := d.cfg.FS.Stat(d.path(name)); errors.Is(err, fs.ErrNotExist) {
			restored = restored || held && name == raftName
			continue
		}
		var damage error
		if name == badgerName {
			damage = d.repairCopiedDatabase(ctx)
		} else if !restored {
			if damage = d.repairCopiedRaftLog(); damage == nil && held {
				restored, damage = d.raftLogEndsBefore(heldEnd)
			}
		}
		if damage != nil && !IsDamage(damage) {
			return false, fmt.Errorf("drive: repair the copy of %s: %w", d.path(name), damage)
		} else if damage == nil && !restored {
			continue
		}
		aside, err := d.renameAside(name)
		if err != nil {
			return false, err
		}
		d.log.Warn("copied metadata was set aside", "to", aside, "reason", cmp.Or(damage, errors.New("the metadata backups of the hold replace it")))
	}
	return restored, nil
}

// raftLogEndsBefore reports whether the Raft log, which must not be open, ends before pos.
func (d *Drive) raftLogEndsBefore(pos log.Pos) (bool, error) {
	l, err := log.Open(d.raftConfig(), log.Pos{}, func(log.Pos, uint8, []byte) error { return nil })
	if err != nil {
		return false, err
	}
	return l.End().Less(pos), l.Close()
}

// ignoreLaterDeletions disables the deletions that follow the consecutive part of a copied shard log, or
// the start of its hold. They can be left over from a newer drive, and the copied metadata would still
// reference their shards. The other records stay in effect, because they can belong to the copy.
func (d *Drive) ignoreLaterDeletions(was *origin) error {
	o, from := *was, was.Logs[shardsName]
	if was.HeldSince.IsZero() {
		later, first, err := log.FindDetachedSegments(d.logConfig(shardsName), from.Segment)
		if err != nil || len(later) == 0 {
			return err
		}
		from = log.Pos{Segment: first}
	}
	if o.IgnoreTo.IsZero() || from.Less(o.IgnoreFrom) {
		o.IgnoreFrom = from
	}
	o.IgnoreTo = log.Pos{Segment: math.MaxUint64} // until the end of the log is known
	d.origin.Store(&o)
	return nil
}

// withoutIgnored removes the deletions that ignoreLaterDeletions has disabled from the record at pos.
func (d *Drive) withoutIgnored(deletions []index.Deletion, pos log.Pos) []index.Deletion {
	o := d.origin.Load()
	return slices.DeleteFunc(deletions, func(deletion index.Deletion) bool {
		at := deletion.At
		if deletion.IsForStaleCopy() { // At is then the position of the shard
			at = pos
		}
		return !at.Less(o.IgnoreFrom) && at.Less(o.IgnoreTo)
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
