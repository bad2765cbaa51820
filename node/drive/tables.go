package drive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
)

// VerifyRaftLog reads and verifies the Raft log. It returns a kind.Corrupt error if the log is
// corrupt. The next Open then replaces the log, and the drive's replicas are discarded.
func (d *Drive) VerifyRaftLog(ctx context.Context) error {
	d.raftMu.Lock()
	l := d.raft
	d.raftMu.Unlock()
	if l == nil {
		return nil
	}
	err := d.background.run(ctx, func(pace vfs.Pacer) error { return l.Verify(ctx, pace) })
	switch {
	case ctx.Err() != nil:
		return kind.Wrap(kind.Canceled, ctx.Err(), "drive: verify raft log")
	case errors.Is(err, log.ErrCorrupt):
		d.raftCorrupt.Store(true) // force the next Open to replay the log
		return kind.Wrap(kind.Corrupt, err, "drive: raft log of %s", d.cfg.Path)
	case err != nil:
		return fmt.Errorf("drive: verify raft log of %s: %w", d.cfg.Path, err)
	}
	return nil
}

// VerifyTables verifies the checksums of every table in the database. It returns a kind.Corrupt
// error if a table is corrupt, or if an earlier read found corruption. The next Open then creates a
// new database, which is rebuilt from the drive's logs and from the other replicas.
func (d *Drive) VerifyTables(ctx context.Context) error {
	if err := d.db.CorruptionErr(); err != nil {
		return err
	}
	err := verifyTables(ctx, d.path(badgerName), scrubVerifyRate, d.background)
	switch {
	case err == nil:
		d.verifyErr.Store(nil)
	case kind.Is(err, kind.Corrupt):
		d.verifyErr.Store(&err)
	default:
		err = d.classifyError(err)
	}
	return err
}

// openTables opens and checks the tables listed in the manifest. It runs before Badger starts, so
// that Badger never opens a table whose index is corrupt.
func openTables(ctx context.Context, dir string) (*kv.Tables, error) {
	tables, err := manifestTables(dir)
	if err != nil {
		return nil, err
	}
	return kv.OpenTables(ctx, dir, slices.Collect(maps.Keys(tables)))
}

// verifyTables verifies the tables listed in the manifest, limiting reads to bytesPerSecond.
//
// It ignores other table files, which are not part of the database. Those files are being written
// or deleted, or were left by a power failure. Badger removes the leftovers.
func verifyTables(ctx context.Context, dir string, bytesPerSecond int64, gate *backgroundGate) error {
	tables, err := manifestTables(dir)
	for number := range tables {
		if ctx.Err() != nil {
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive: verify tables")
		}
		path := table.NewFilename(number, dir)
		info, verifyErr := os.Stat(path)
		if verifyErr == nil {
			if err := sleep(ctx, time.Duration(info.Size()*int64(time.Second)/bytesPerSecond)); err != nil {
				return err
			}
			verifyErr = gate.run(ctx, func(pace vfs.Pacer) error { return kv.VerifyTable(path, pace) })
		}
		// Badger found all tables when it opened, so a table that is missing now was deleted by a
		// compaction.
		if verifyErr == nil || errors.Is(verifyErr, fs.ErrNotExist) {
			continue
		}
		if now, err := manifestTables(dir); err == nil {
			if _, listed := now[number]; !listed {
				continue // the table was compacted in the meantime
			}
		}
		return fmt.Errorf("drive: %w", verifyErr)
	}
	return err
}

// manifestTables returns the tables listed in Badger's manifest, keyed by table number. It returns
// nil if there is no manifest.
func manifestTables(dir string) (map[uint64]badger.TableManifest, error) {
	f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("drive: open manifest: %w", err)
	}
	defer f.Close()
	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(dir).WithLogger(nil))
	if err != nil {
		return nil, kind.Wrap(kind.Corrupt, err, "drive: read manifest in %s", dir)
	}
	return m.Tables, nil
}

// removeUnusedTables deletes the table files that are not listed in the manifest, as Badger does on
// startup, and reports whether it deleted any. The database must be closed.
func removeUnusedTables(dir string) (removed bool) {
	if kv.RepairManifest(dir) != nil { // until repaired, the manifest may omit tables that are still in use
		return false
	}
	used, err := manifestTables(dir)
	if err != nil || len(used) == 0 || checkCorruptionMarker(dir) != nil {
		return false // keep the files of a corrupt database
	}
	files, _ := os.ReadDir(dir) // any error is reported when the database is opened
	for _, f := range files {
		number, isTable := table.ParseFileID(f.Name())
		if _, listed := used[number]; isTable && !listed && os.Remove(filepath.Join(dir, f.Name())) == nil {
			removed = true
		}
	}
	return removed
}
