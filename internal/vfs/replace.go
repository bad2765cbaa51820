package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// ReplaceFile atomically and durably writes a small file, creating dir if necessary.
func ReplaceFile(fsys FS, dir, name string, content []byte) error {
	if err := MkdirAllSync(fsys, dir); err != nil {
		return err
	}
	return ReplaceInExistingDir(fsys, dir, name, content)
}

// ReplaceInExistingDir is like ReplaceFile, but fails if dir does not exist. The file has mode 0600
// and is first written as name+".new", so callers must not write the same file concurrently.
func ReplaceInExistingDir(fsys FS, dir, name string, content []byte) error {
	path := filepath.Join(dir, name)
	f, err := fsys.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = fsys.Rename(path+".new", path)
	}
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	return err
}

// MkdirAllSync creates dir and any missing parents, and syncs their directory entries.
func MkdirAllSync(fsys FS, dir string) error {
	if _, err := fsys.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := MkdirAllSync(fsys, parent); err != nil {
		return err
	}
	if err := fsys.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}
