package drive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/vfs"
	"holdfast/node/drive/kv"
)

// discardName and discardBytes are the name and size of Badger's statistics for value logs.
const discardName, discardBytes = "DISCARD", 1 << 20

// prepareBadgerFiles repairs or creates files in dir before Badger opens it. Otherwise a single
// failed system call, now or in an earlier run, could lose the database or crash the process.
func prepareBadgerFiles(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := kv.RepairManifest(dir); err != nil {
		return err
	}
	if err := removeEmptyValueLogs(dir); err != nil {
		return err
	}
	return createDiscardFile(dir)
}

// removeEmptyValueLogs removes the files that Badger leaves if it is interrupted while creating or
// deleting a value log. Badger refuses to open a database that contains one.
func removeEmptyValueLogs(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if filepath.Ext(f.Name()) != ".vlog" {
			continue
		}
		info, err := f.Info()
		if err == nil && info.Size() == 0 {
			err = os.Remove(filepath.Join(dir, f.Name()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// createDiscardFile creates the DISCARD file in advance, because Badger exits the process if it
// fails to create it.
func createDiscardFile(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, discardName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil && info.Size() == 0 {
		err = f.Truncate(discardBytes)
	}
	return errors.Join(err, f.Close())
}

// isManifestFull reports whether Badger failed to update or rewrite its manifest for lack of space.
func isManifestFull(err error) bool {
	text := err.Error()
	return strings.Contains(text, filepath.Join(badgerName, badger.ManifestFilename)) &&
		mentionsErrno(text, func(e syscall.Errno) bool { return vfs.IsFull(e) })
}

// failInBadger takes the drive offline for an error that Badger has logged.
func (d *Drive) failInBadger(err error) {
	if isManifestFull(err) {
		d.manifestFailed.Store(true)
		_ = d.markManifest() // Close retries and reports the error
	}
	d.Fail(err)
}

// markManifest makes the next Open repair the manifest, if an update of it has failed.
func (d *Drive) markManifest() error {
	if !d.manifestFailed.Load() {
		return nil
	}
	if err := kv.MarkManifestFailed(d.path(badgerName)); err != nil {
		return fmt.Errorf("drive: mark the manifest for repair: %w", err)
	}
	return nil
}
