package rescue

import (
	"bufio"
	"errors"
	"io"
	"strings"

	"github.com/zeebo/xxh3"
)

// Files are synced in batches, after they are linked into place and before the list records them. A
// power failure can therefore leave a torn file, which has the name and modification time of a
// version but lacks some of the data. That version is not in the list, so the next run saves it
// again and replaces the torn file.

// nameSet is a case-insensitive set of file names, because some file systems ignore case. It is
// safe for concurrent use.
type nameSet struct{ hashes *diskMap[bool] }

// add inserts name and reports whether it was not already in the set.
func (s nameSet) add(name string) bool {
	return s.hashes.set(xxh3.HashString128(strings.ToLower(name)), true)
}

// publish links a finished temporary file to its final path. It overwrites an existing file only if
// that file is a partially written copy of the same data.
func (f *Folder) publish(tempPath, finalPath string) error {
	unused := f.usedNames.add(finalPath)
	if err := f.space.err(); err != nil {
		return err
	}
	err := f.linkNoReplace(tempPath, finalPath)
	if err != nil && unused && f.isTornCopy(finalPath, tempPath) {
		return f.root.Rename(tempPath, finalPath)
	}
	return err
}

// isTornCopy reports whether the named file is a partially written copy of the file at
// completePath. Such a copy has the same modification time, and differs only by truncation or
// zeroed bytes.
func (f *Folder) isTornCopy(name, completePath string) bool {
	got, err := f.root.Lstat(name)
	want, errWant := f.root.Lstat(completePath)
	if err != nil || errWant != nil || !got.Mode().IsRegular() || !got.ModTime().Equal(want.ModTime()) {
		return false
	}
	gotFile, err := f.root.Open(name)
	if err != nil {
		return false
	}
	defer gotFile.Close()
	wantFile, err := f.root.Open(completePath)
	if err != nil {
		return false
	}
	defer wantFile.Close()
	gotBytes, wantBytes := bufio.NewReader(gotFile), bufio.NewReader(wantFile)
	for {
		g, err := gotBytes.ReadByte()
		if err != nil {
			return errors.Is(err, io.EOF)
		}
		if w, err := wantBytes.ReadByte(); err != nil || g != w && g != 0 {
			return false
		}
	}
}
