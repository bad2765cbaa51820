package rescue

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/zeebo/xxh3"
)

// pathOwner identifies the version that an earlier run saved as BUCKET/KEY.
type pathOwner struct {
	Version  string
	Modified time.Time
}

// plainPath returns BUCKET/KEY, the path at which the newest version of a key is saved.
func plainPath(e *Entry) string { return e.Bucket + "/" + e.Key }

// noncurrentPath returns the path to which the file of e is moved if a later run finds a newer
// version of the key.
func noncurrentPath(e *Entry) string {
	name := e.Version
	if name == nullVersion { // a key can have several null versions
		name = fmt.Sprintf("%s-%d", name, e.Modified.UnixMilli())
	}
	return path.Join(AuxDirName, "versions", e.Bucket, e.Key, name)
}

// reconcilePath updates e.File if the file has been moved to noncurrentPath since the entry was
// written. Conversely, if e is the newest version but is saved elsewhere, it moves the file to
// BUCKET/KEY if that path is free.
func (f *Folder) reconcilePath(e *Entry) {
	if e.State != Recovered {
		return
	}
	if e.File != plainPath(e) {
		if e.Newest {
			f.promoteToPlainPath(e)
		}
		return
	}
	moved, err := f.root.Stat(noncurrentPath(e))
	if err != nil {
		return
	}
	// If both paths refer to the same file, an earlier run was interrupted after it created the new
	// link but before it removed the old one.
	if plain, err := f.root.Stat(e.File); err == nil && os.SameFile(plain, moved) {
		_ = f.root.Remove(e.File)
	}
	e.File, e.Newest = noncurrentPath(e), false
}

// promoteToPlainPath moves the file of e to BUCKET/KEY if that path is free.
func (f *Folder) promoteToPlainPath(e *Entry) {
	_, taken := f.root.Lstat(plainPath(e))
	if _, err := f.root.Stat(e.File); err != nil || !errors.Is(taken, fs.ErrNotExist) || !isValidFilePath(e.Key) {
		return
	}
	if f.linkNoReplace(e.File, plainPath(e)) == nil {
		_ = f.root.Remove(e.File)
		e.File = plainPath(e)
	}
}

// Withdraw implements Target. Instead of deleting the version's file, it moves the file from
// BUCKET/KEY to the path returned by noncurrentPath.
func (f *Folder) Withdraw(e *Entry) error {
	h, ok := f.plainPathOwners.lookup(xxh3.HashString128(plainPath(e)))
	if !ok || h.Version != e.Version || !h.Modified.Equal(e.Modified) {
		return f.space.err()
	}
	if _, err := f.root.Stat(noncurrentPath(e)); err == nil { // already moved; a newer version owns the plain path
		return nil
	}
	if err := f.linkNoReplace(plainPath(e), noncurrentPath(e)); err != nil {
		return err
	}
	// On a file system without hard links, the file was renamed and no longer exists at this path.
	if err := f.root.Remove(plainPath(e)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// vacatePlainPath moves an older version's file away from BUCKET/KEY, so that the given version can
// be saved there. Files that the rescue did not create are never moved.
func (f *Folder) vacatePlainPath(entry *Entry) {
	h, ok := f.plainPathOwners.lookup(xxh3.HashString128(plainPath(entry)))
	if !ok || !entry.Newest || h.Modified.After(entry.Modified) {
		return
	}
	old := Entry{Bucket: entry.Bucket, Key: entry.Key, Version: h.Version, Modified: h.Modified}
	// If the move fails, Put saves the new version at a fallback path.
	if f.linkNoReplace(plainPath(entry), noncurrentPath(&old)) == nil {
		_ = f.root.Remove(plainPath(entry))
		entry.movedOlderFile = true
	}
}
