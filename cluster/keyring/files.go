package keyring

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"holdfast/internal/vfs"
)

// FileName is the name of the file that holds the record in each data directory. The record is
// first written to a temporary file with the suffix ".new".
const FileName = "keyring.json"

// loadRecord returns the newest copy of the record in dirs, or nil if there is none. A copy that
// cannot be read is assumed to be on a failed drive. loadRecord returns the read error only if no
// other copy is readable.
func loadRecord(fsys vfs.FS, dirs []string) (newest *Record, raw []byte, err error) {
	var readErrs []error
	for _, dir := range dirs {
		b, err := vfs.ReadFile(fsys, filepath.Join(dir, FileName), maxRecordSize+1)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var r *Record
		if err == nil {
			r, err = parseRecord(b)
		}
		if err != nil {
			readErrs = append(readErrs, fmt.Errorf("keyring: read %s in %s: %w", FileName, dir, err))
			continue
		}
		if newest == nil || r.Sequence > newest.Sequence {
			newest, raw = r, b
		}
	}
	if newest == nil {
		return nil, nil, errors.Join(readErrs...)
	}
	return newest, raw, nil
}

// writeTimeout is how long saveRecord waits for each copy to be written. If a disk hangs, the write
// continues in the background.
const writeTimeout = 5 * time.Second

// saveRecord writes the record to every directory that does not have it yet. If only some of the
// writes fail, their errors are returned in dirErrs. If all of them fail, err is not nil. If
// the secret was generated, saveRecord writes it before the record.
func (c *Config) saveRecord(dirs []string, raw []byte) (dirErrs []error, err error) {
	type result struct {
		dir string
		err error
	}
	fsys, own, generated := c.FS, c.Secret, c.SecretIsGenerated
	results, waiting := make(chan result, len(dirs)), map[string]bool{}
	for _, dir := range dirs {
		waiting[dir] = true
		go func() {
			var err error
			if generated {
				err = saveSecret(fsys, dir, own)
			}
			results <- result{dir, errors.Join(err, saveToDir(fsys, dir, raw))}
		}()
	}
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	for len(waiting) > 0 {
		select {
		case r := <-results:
			if delete(waiting, r.dir); r.err != nil {
				dirErrs = append(dirErrs, r.err)
			}
		case <-timeout.C:
			for dir := range waiting {
				dirErrs = append(dirErrs, fmt.Errorf("keyring: write %s in %s: timed out after %s", FileName, dir, writeTimeout))
			}
			clear(waiting)
		}
	}
	if len(dirErrs) > 0 && len(dirErrs) == len(dirs) {
		return nil, errors.Join(dirErrs...)
	}
	return dirErrs, nil
}

func saveToDir(fsys vfs.FS, dir string, raw []byte) error {
	if b, err := vfs.ReadFile(fsys, filepath.Join(dir, FileName), maxRecordSize+1); err == nil && bytes.Equal(b, raw) {
		return nil
	}
	if err := vfs.ReplaceFile(fsys, dir, FileName, raw); err != nil {
		return fmt.Errorf("keyring: write %s in %s: %w", FileName, dir, err)
	}
	return nil
}
