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

// discardName and discardBytes are the name and size of the file in which Badger keeps its value
// log statistics.
const discardName, discardBytes = "DISCARD", 1 << 20

// prepareBadgerFiles repairs or creates files in dir before Badger opens the database. Without this
// step, a single failed system call in this run or an earlier one could make the database unusable
// or crash the process.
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

// removeEmptyValueLogs removes empty value log files, because they prevent Badger from opening the
// database. Badger leaves such a file behind if it is interrupted while creating or deleting a
// value log.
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

// createDiscardFile creates the DISCARD file before Badger does, because Badger exits the process
// if it cannot create the file.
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

// isManifestOutOfSpace reports whether err indicates that Badger failed to update or rewrite its
// manifest for lack of space.
func isManifestOutOfSpace(err error) bool {
	text := err.Error()
	return strings.Contains(text, filepath.Join(badgerName, badger.ManifestFilename)) &&
		mentionsErrno(text, func(e syscall.Errno) bool { return vfs.IsFull(e) })
}

// handleBadgerFailure takes the drive offline because of an error that Badger has logged.
func (d *Drive) handleBadgerFailure(err error) {
	if isManifestOutOfSpace(err) {
		d.manifestFailed.Store(true)
		_ = d.markManifestIfFailed() // on failure, Close tries again and reports the error
	}
	d.Fail(err)
}

// markManifestIfFailed writes a marker file if an update of Badger's manifest has failed. The
// marker makes the next Open repair the manifest.
func (d *Drive) markManifestIfFailed() error {
	if !d.manifestFailed.Load() {
		return nil
	}
	if err := kv.MarkManifestFailed(d.path(badgerName)); err != nil {
		return fmt.Errorf("drive: marking the manifest for repair: %w", err)
	}
	return nil
}
