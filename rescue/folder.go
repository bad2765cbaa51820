package rescue

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

const (
	// AuxDirName is the name of a subdirectory of the target. It holds everything except the newest
	// version of each key. The name is not a valid bucket name, so it cannot collide with a bucket.
	AuxDirName = "_rescue"
	// maxNameLen and maxPathLen are the file system limits on names and paths, in bytes.
	maxNameLen, maxPathLen = 255 - len(sealedSuffix), 4000
	// sealedSuffix is appended to the name of a file that is still encrypted.
	sealedSuffix    = ".sealed"
	privateFileMode = 0o600
	privateDirMode  = 0o700
)

// Folder is a Target that saves versions to a directory. The newest version of a key is saved as
// BUCKET/KEY, and older versions as _rescue/versions/BUCKET/KEY/VERSION. Keys that are not valid
// file paths are saved as _rescue/keys/BUCKET/HASH/VERSION, where HASH is the SHA-256 of the key.
type Folder struct {
	root            *os.Root
	lock            *os.File
	tempCounter     atomic.Uint64
	space           *scratchSpace       // holds the two maps below
	plainPathOwners *diskMap[pathOwner] // keyed by the hash of the path; only the Has method modifies it
	usedNames       nameSet             // files in the version list, and paths that Put has tried
}

// NewFolder opens and locks the target directory, creating it if necessary.
func NewFolder(dir string) (*Folder, error) {
	if err := os.MkdirAll(dir, privateDirMode); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	f := &Folder{root: root, lock: lock}
	f.space = &scratchSpace{dir: filepath.Join(dir, f.tempDir())}
	f.plainPathOwners, f.usedNames = newDiskMap[pathOwner](f.space), nameSet{newDiskMap[bool](f.space)}
	err = root.RemoveAll(f.tempDir()) // left over from an interrupted run
	if err == nil {
		err = root.MkdirAll(f.tempDir(), privateDirMode)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// openHistory implements historyTarget. The directory of a history has the same layout as its parent.
func (f *Folder) openHistory(name string, cfg *Config) (string, func() error, error) {
	dir := filepath.Join(f.root.Name(), AuxDirName, historiesDirName, name)
	other, err := NewFolder(dir)
	if err != nil {
		return "", nil, err
	}
	cfg.Target, cfg.Has, cfg.List = other, other.Has, filepath.Join(dir, AuxDirName)
	return dir, other.Close, nil
}

func (f *Folder) tempDir() string { return path.Join(AuxDirName, "unfinished") }

// Close removes temporary files and unlocks the directory.
func (f *Folder) Close() error {
	return errors.Join(f.space.close(), f.root.RemoveAll(f.tempDir()), f.root.Close(), f.lock.Close())
}

// Put implements Target.
func (f *Folder) Put(ctx context.Context, item *Item) error {
	if item.DeleteMarker {
		f.vacatePlainPath(item.Entry)
		return f.space.err()
	}
	name := path.Join(f.tempDir(), fmt.Sprint(f.tempCounter.Add(1)))
	file, err := f.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_RDWR, privateFileMode)
	if err != nil {
		return err
	}
	defer func() { _ = f.root.Remove(name) }()
	err = item.Read(ctx, file, 0, item.NumParts)
	if closed := file.Close(); err == nil && closed != nil {
		err = targetError{closed}
	}
	if err != nil {
		return err
	}
	if err := f.root.Chtimes(name, item.Modified, item.Modified); err != nil {
		return err
	}
	f.vacatePlainPath(item.Entry)
	for _, to := range candidatePaths(item.Entry) {
		if item.State == Sealed {
			to += sealedSuffix
		}
		if err = f.publish(name, to); err == nil {
			item.File = to
			f.removeSealedCopy(item)
			if moved := noncurrentPath(item.Entry); to == plainPath(item.Entry) && f.haveSameContent(moved, to) {
				return f.root.Remove(moved) // it would mark the version as noncurrent; see reconcilePath
			}
			return nil
		}
	}
	return fmt.Errorf("cannot create a file for %s/%s: %w", item.Bucket, item.Key, err)
}

// removeSealedCopy removes the encrypted copy of a version. An earlier run may have saved such a
// copy because it did not have the encryption key.
func (f *Folder) removeSealedCopy(item *Item) {
	if item.Encryption == "" || item.State == Sealed {
		return
	}
	sealed := *item.Entry
	sealed.State = Sealed
	for _, to := range candidatePaths(&sealed) {
		_ = f.root.Remove(to + sealedSuffix) // usually does not exist
	}
}

// candidatePaths returns the paths at which a version can be saved, in order of preference.
// Fallbacks are needed because a path can be invalid or already in use. For example, a file cannot
// also be a directory, and some file systems ignore case.
func candidatePaths(entry *Entry) (paths []string) {
	if isValidFilePath(entry.Key) {
		if entry.Newest && entry.State != Sealed {
			paths = append(paths, plainPath(entry))
		}
		paths = append(paths, path.Join(AuxDirName, "versions", entry.Bucket, entry.Key, entry.Version))
	}
	sum := sha256.Sum256([]byte(entry.Key))
	last := path.Join(AuxDirName, "keys", entry.Bucket, hex.EncodeToString(sum[:]), entry.Version)
	// A key can have several null versions, so the last fallback includes the modification time.
	return append(paths, last, fmt.Sprintf("%s-%d", last, entry.Modified.UnixMilli()))
}

// isValidFilePath reports whether key can be used as a relative file path.
func isValidFilePath(key string) bool {
	for part := range strings.SplitSeq(key, "/") {
		if part == "" || part == "." || part == ".." || len(part) > maxNameLen || strings.ContainsRune(part, 0) {
			return false
		}
	}
	return len(key) <= maxPathLen
}

// linkNoReplace makes the file src available at the path dst, using a hard link if possible and a
// rename otherwise. It fails if dst already exists and has different content.
func (f *Folder) linkNoReplace(src, dst string) error {
	if err := f.root.MkdirAll(path.Dir(dst), privateDirMode); err != nil {
		return err
	}
	err := f.root.Link(src, dst) // unlike rename, link never overwrites
	if errors.Is(err, fs.ErrExist) {
		if f.haveSameContent(src, dst) { // saved by a run that stopped before updating the list
			return nil
		}
		return err
	}
	if err == nil {
		return nil
	}
	// The file system may not support hard links. Reserve the path, then rename.
	file, err := f.root.OpenFile(dst, os.O_CREATE|os.O_EXCL|os.O_WRONLY, privateFileMode)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), f.root.Rename(src, dst))
}

func (f *Folder) haveSameContent(a, b string) bool {
	one, err := f.root.Open(a)
	if err != nil {
		return false
	}
	defer one.Close()
	other, err := f.root.Open(b)
	if err != nil {
		return false
	}
	defer other.Close()
	sumOne, sumOther := sha256.New(), sha256.New()
	_, err = io.Copy(sumOne, one)
	_, errOther := io.Copy(sumOther, other)
	return err == nil && errOther == nil && string(sumOne.Sum(nil)) == string(sumOther.Sum(nil))
}

// Has reports whether the file for e exists, and updates e.File if the file has moved. It must not
// be called concurrently with Put.
func (f *Folder) Has(e *Entry) bool {
	if e.DeleteMarker {
		return true
	}
	f.reconcilePath(e)
	info, err := f.root.Stat(e.File)
	if err != nil || info.Size() != int64(e.Size) && e.State != Sealed {
		return false
	}
	f.usedNames.add(e.File)
	if e.File == plainPath(e) {
		f.plainPathOwners.set(xxh3.HashString128(e.File), pathOwner{e.Version, e.Modified})
	}
	return true
}

// Sync implements Target. It uses a file descriptor that was opened before the first write, because
// syncfs reports only the write errors that occurred after the descriptor was opened.
func (f *Folder) Sync() error { return syncFileSystem(f.lock) }

// CheckNoOverlap returns an error if dir is inside one of the drive directories or contains one of
// them. A rescue must never write to a drive.
func CheckNoOverlap(dir string, drives []string) error {
	target, err := realPath(dir)
	if err != nil {
		return err
	}
	for _, d := range drives {
		drive, err := realPath(d)
		if err != nil {
			return err
		}
		if isWithinDir(target, drive) || isWithinDir(drive, target) {
			return fmt.Errorf("%s overlaps the data directory %s: choose another directory", dir, d)
		}
	}
	return nil
}

// realPath returns the absolute path with symbolic links resolved. The path does not need to exist.
func realPath(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(name)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(name) != name {
		parent, err := realPath(filepath.Dir(name))
		return filepath.Join(parent, filepath.Base(name)), err
	}
	return resolved, err
}

func isWithinDir(name, dir string) bool {
	rest, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(rest)
}
