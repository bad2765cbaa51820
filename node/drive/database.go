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
	"holdfast/node/drive/kv"
)

// openBadger opens the database from its tables only, discarding any memtable logs. If the database
// is missing or too corrupt to open, it is replaced with an empty one and d.fresh is set.
func (d *Drive) openBadger(ctx context.Context) error {
	dir := filepath.Join(d.cfg.Path, badgerName)
	if err := d.cfg.FS.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("drive: create %s: %w", dir, err)
	}
	manifest := filepath.Join(dir, badger.ManifestFilename)
	if _, err := d.cfg.FS.Stat(manifest); errors.Is(err, fs.ErrNotExist) {
		d.fresh = true
	} else if err != nil {
		return fmt.Errorf("drive: stat %s: %w", manifest, err)
	}
	if err := dropMemtables(dir); err != nil {
		return err
	}
	var db *kv.DB
	err := checkCorruptionMarker(dir)
	if err == nil {
		db, err = d.openKV(ctx, dir)
	}
	if kind.Is(err, kind.Canceled) {
		return err
	}
	if isSystemError(err) {
		return fmt.Errorf("drive: open database: %w", err)
	}
	if err != nil {
		d.log.Error("cannot open the metadata database; rebuilding it", "error", err)
		if db, err = d.replaceBadger(ctx, dir, err); err != nil {
			return err
		}
	}
	d.db = db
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

// replaceBadger moves aside a database that failed to open, and creates an empty database. Any
// database that was moved aside earlier is overwritten. As an exception, a failed database without
// tables is simply deleted, because the earlier database may hold the last copy of some metadata.
func (d *Drive) replaceBadger(ctx context.Context, dir string, cause error) (*kv.DB, error) {
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("drive: list %s: %w", dir, err)
	}
	old, aside := dir, dir+quarantineSuffix
	if slices.ContainsFunc(names, func(n fs.DirEntry) bool { return strings.HasSuffix(n.Name(), ".sst") }) {
		old = aside
	}
	if err := os.RemoveAll(old); err != nil {
		return nil, fmt.Errorf("drive: remove %s: %w", old, err)
	}
	if old == aside {
		if err := d.cfg.FS.Rename(dir, aside); err != nil {
			return nil, fmt.Errorf("drive: quarantine %s: %w", dir, err)
		}
	}
	d.fresh = true
	db, err := d.openKV(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("drive: open replacement database: %w (original error: %w)", err, cause)
	}
	return db, nil
}
