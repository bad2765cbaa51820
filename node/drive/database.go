package drive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node/drive/kv"
)

// openBadger opens the database from its tables only, discarding any memtable logs. If the database
// is missing, or is damaged and may be set aside, it creates an empty one and sets d.fresh.
func (d *Drive) openBadger(ctx context.Context) error {
	dir := d.path(badgerName)
	if err := d.cfg.FS.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("drive: create %s: %w", dir, err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("drive: list %s: %w", dir, err)
	}
	hasTables := slices.ContainsFunc(files, func(f fs.DirEntry) bool { return filepath.Ext(f.Name()) == ".sst" })
	d.fresh = !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return f.Name() == badger.ManifestFilename })
	if d.fresh && hasTables { // Badger would delete the tables
		return d.replaceBadger(ctx, kind.New(kind.Corrupt, "drive: the manifest of the database is missing"))
	}
	if hasTables && d.cfg.Suspect != nil && !errors.Is(d.cfg.Suspect, ErrRaftLog) {
		err := d.readConfirmed(ctx, func() error { return verifyTables(ctx, dir, scrubVerifyRate, nil) })
		if IsDamage(err) {
			if err = d.replaceBadger(ctx, err); !errors.Is(err, ErrIndispensable) {
				return err
			}
			// Serve the intact blocks, if the database can run at all.
			if d.keptDamage = err; d.openExistingBadger(ctx) == nil {
				return nil
			}
		}
		if err != nil {
			return err
		}
	}
	if err = d.readConfirmed(ctx, func() error { return d.openExistingBadger(ctx) }); !IsDamage(err) {
		return err
	}
	if hasTables {
		return d.replaceBadger(ctx, err)
	}
	d.log.Warn("recreating a metadata database that has no tables", "error", err)
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("drive: remove %s: %w", dir, err)
	}
	return d.createBadger(ctx)
}

// openExistingBadger opens the database as it is. It returns a kind.Corrupt error if Badger rejects
// the contents of the files.
func (d *Drive) openExistingBadger(ctx context.Context) (err error) {
	dir := d.path(badgerName)
	if err := dropMemtables(dir); err != nil {
		return err
	}
	if err := checkCorruptionMarker(dir); err != nil {
		return err
	}
	if d.db, err = d.openKV(ctx, dir); err == nil {
		return nil
	}
	if kind.Of(err) != kind.Unknown || isSystemError(err) || errors.Is(err, vfs.ErrUnreadable) {
		return fmt.Errorf("drive: open database: %w", err)
	}
	return kind.Wrap(kind.Corrupt, err, "drive: open database")
}

// replaceBadger sets the database aside and creates an empty one.
func (d *Drive) replaceBadger(ctx context.Context, cause error) error {
	if err := d.setAside(ctx, badgerName, cause); err != nil {
		return err
	}
	return d.createBadger(ctx)
}

func (d *Drive) createBadger(ctx context.Context) (err error) {
	d.fresh = true
	if d.db, err = d.openKV(ctx, d.path(badgerName)); err != nil {
		return fmt.Errorf("drive: create database: %w", err)
	}
	return nil
}

// checkCorruptionMarker returns a kind.Corrupt error if the database in dir was marked as corrupt
// during an earlier run.
func checkCorruptionMarker(dir string) error {
	reason, err := os.ReadFile(filepath.Join(dir, kv.CorruptionMarkerName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("drive: read corruption marker: %w", err)
	}
	return kind.New(kind.Corrupt, "drive: database was marked as corrupt while in use: %s", strings.TrimSpace(string(reason)))
}
