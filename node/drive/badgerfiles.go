package drive

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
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
	if err := removeBrokenFiles(dir); err != nil {
		return err
	}
	return createDiscardFile(dir)
}

// removeBrokenFiles removes the files that hold no data but would prevent Badger from opening the
// database. Badger creates them again.
func removeBrokenFiles(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if !isBrokenFile(dir, f.Name()) {
			continue
		}
		if err := os.Remove(filepath.Join(dir, f.Name())); err != nil {
			return err
		}
	}
	return nil
}

// isBrokenFile reports whether a file is unusable and belongs to Badger's encryption or value log,
// neither of which is used. Badger leaves an empty value log if it is interrupted while creating or
// deleting one.
func isBrokenFile(dir, name string) bool {
	switch {
	case name == badger.KeyRegistryFileName:
		_, err := badger.OpenKeyRegistry(badger.KeyRegistryOptions{Dir: dir, ReadOnly: true}) // leaves no file open
		return err != nil && (!isSystemError(err) || mentionsDeviceError(err.Error()))
	case name == discardName || filepath.Ext(name) == ".vlog":
		b, err := os.ReadFile(filepath.Join(dir, name))
		return err == nil && len(b) == 0 || IsDeviceError(err)
	}
	return false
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
