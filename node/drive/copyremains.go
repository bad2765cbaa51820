package drive

import (
	"context"
	"errors"
	"os"

	"holdfast/internal/vfs"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
)

// The repair of a live copy and the recovery that follows it discard records. Those records can be the
// only trace of an object, so they are kept in ".damaged" directories, from which the object can be
// named or rescued.

// repairCopiedDatabase calls kv.RewindManifest, and sets aside the tables that Badger would delete.
func (d *Drive) repairCopiedDatabase(ctx context.Context) error {
	if err := kv.RewindManifest(ctx, d.path(badgerName)); err != nil {
		return err
	}
	unlisted, err := kv.UnlistedTables(d.path(badgerName))
	if err != nil || len(unlisted) == 0 {
		return err
	}
	return d.moveFilesAside(badgerName, unlisted)
}

// repairCopiedRaftLog keeps a duplicate of the log, and then calls log.RepairCopy.
func (d *Drive) repairCopiedRaftLog() error {
	aside, err := d.unusedAsidePath(raftName)
	if err != nil {
		return err
	}
	if err = vfs.MkdirAllSync(d.cfg.FS, aside); err == nil {
		err = os.CopyFS(aside, os.DirFS(d.path(raftName)))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(aside))
	}
	if err = log.RepairCopy(d.raftConfig()); err != nil {
		_ = os.RemoveAll(aside) // the log itself is set aside, or the repair is repeated
	}
	return err
}
