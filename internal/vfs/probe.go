package vfs

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ErrUnreadable indicates that a read failed. Unlike a checksum mismatch, it proves nothing about
// the stored data, which may be readable again later.
var ErrUnreadable = errors.New("unreadable data")

// ProbeName is the name of the temporary file that Probe creates.
const ProbeName = "probe"

// probeBytes is the size of that file. It is too large to be stored inside an inode.
const probeBytes = 4096

// Probe checks that the disk behind dir works, by writing a file, syncing it and reading it back
// from the disk. It distinguishes a bad sector from an outage of the whole disk. Calls for the same
// directory must not overlap.
func Probe(fsys FS, dir string) (err error) {
	path := filepath.Join(dir, ProbeName)
	f, err := fsys.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if cleanup := errors.Join(f.Close(), fsys.Remove(path)); err == nil {
			err = cleanup
		}
	}()
	written, read := make([]byte, probeBytes), make([]byte, probeBytes)
	_, _ = rand.Read(written) // never fails
	if _, err := f.WriteAt(written, 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := DropCache(path); err != nil {
		return err
	}
	if _, err := f.ReadAt(read, 0); err != nil {
		return err
	}
	if !bytes.Equal(read, written) {
		return fmt.Errorf("vfs: %s does not contain the data that was written to it", path)
	}
	return nil
}

// DropCache evicts a file from the page cache, so that the next read comes from the disk. Dirty
// pages and pages that a process has mapped stay cached. DropCache does nothing if the file does
// not exist, or on systems other than Linux.
func DropCache(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return dropCache(f)
}
