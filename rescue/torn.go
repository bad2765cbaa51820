package rescue

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"
)

// Files are synced in batches, after they have their names and before the list records them. A
// power cut can therefore leave a torn file: it has the name and modification time of a version,
// but lacks some of the data. The list does not have that version, so the next run saves it again
// and replaces the torn file.

// nameSet is a set of file names that ignores case, as some file systems do. Safe for concurrent
// use.
type nameSet struct {
	mu     sync.Mutex
	hashes map[uint64]struct{}
}

// add adds name, and reports whether it is new.
func (s *nameSet) add(name string) bool {
	hash := xxh3.HashString(strings.ToLower(name))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hashes == nil {
		s.hashes = map[uint64]struct{}{}
	}
	_, found := s.hashes[hash]
	s.hashes[hash] = struct{}{}
	return !found
}

// publish gives the complete file temp the name to. It replaces a torn copy of the file, but no
// other file.
func (f *Folder) publish(temp, to string) error {
	unused := f.used.add(to)
	err := f.place(temp, to)
	if err != nil && unused && f.isTornCopy(to, temp) {
		return f.root.Rename(temp, to)
	}
	return err
}

// isTornCopy reports whether the file name has the modification time of the file complete, and
// differs from it only by a missing end or by bytes that are zero.
func (f *Folder) isTornCopy(name, complete string) bool {
	got, err := f.root.Lstat(name)
	want, errWant := f.root.Lstat(complete)
	if err != nil || errWant != nil || !got.Mode().IsRegular() || !got.ModTime().Equal(want.ModTime()) {
		return false
	}
	gotFile, err := f.root.Open(name)
	if err != nil {
		return false
	}
	defer gotFile.Close()
	wantFile, err := f.root.Open(complete)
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
