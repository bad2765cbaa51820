package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/internal/vfs"
)

const (
	temporarySuffix = ".new"
	// KeptSuffix ends the name of a backup that must not be deleted automatically.
	KeptSuffix = ".kept" + fileSuffix
)

// Append adds data to the temporary file for the backup at path, which must end at offset. An
// offset of 0 creates the file. Append syncs the data, and verifies it by reading it from the disk.
func Append(fsys vfs.FS, path string, offset int64, data []byte) error {
	path += temporarySuffix
	flags := os.O_RDWR
	var err error
	if offset == 0 {
		flags |= os.O_CREATE | os.O_EXCL
		err = vfs.MkdirAllSync(fsys, filepath.Dir(path))
	} else {
		err = checkSize(fsys, path, offset)
	}
	if err != nil {
		return err
	}
	f, err := fsys.OpenFile(path, flags, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteAt(data, offset); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), vfs.DropCache(path)); err != nil {
		return err
	}
	stored := make([]byte, len(data))
	if _, err := f.ReadAt(stored, offset); err != nil {
		return err
	}
	if !bytes.Equal(stored, data) {
		return fmt.Errorf("backup: %s does not hold the data written at offset %d; check the disk", path, offset)
	}
	return nil
}

func checkSize(fsys vfs.FS, path string, want int64) error {
	info, err := fsys.Stat(path)
	if err == nil && info.Size() != want {
		return fmt.Errorf("backup: %s has %d bytes, expected %d", path, info.Size(), want)
	}
	return err
}

// Commit durably renames the temporary file to path, if it has the given size.
func Commit(fsys vfs.FS, path string, size int64) error {
	if err := checkSize(fsys, path+temporarySuffix, size); err != nil {
		return err
	}
	if err := fsys.Rename(path+temporarySuffix, path); err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(path)); err != nil {
		return errors.Join(err, fsys.Remove(path)) // the file must not count as a durable copy
	}
	return nil
}

// Abort deletes the temporary file for the backup at path.
func Abort(fsys vfs.FS, path string) error { return fsys.Remove(path + temporarySuffix) }

// KeptPath returns the path of the backup at path after a call of Keep.
func KeptPath(path string) string { return strings.TrimSuffix(path, fileSuffix) + KeptSuffix }

// Keep durably renames a backup so that its name ends with KeptSuffix.
func Keep(fsys vfs.FS, path string) error {
	if err := fsys.Rename(path, KeptPath(path)); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// RemoveAbandoned deletes the temporary files on a drive that were last written before cutoff.
func RemoveAbandoned(fsys vfs.FS, driveDir string, cutoff time.Time) error {
	entries, err := fsys.ReadDir(filepath.Join(driveDir, DirName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), fileSuffix+temporarySuffix) {
			continue
		}
		if info, statErr := entry.Info(); statErr == nil && info.ModTime().Before(cutoff) {
			err = errors.Join(err, fsys.Remove(filepath.Join(driveDir, DirName, entry.Name())))
		}
	}
	return err
}
