package disk

import (
	"io"
	"os"

	"holdfast/internal/buffer"
	"holdfast/internal/vfs"
)

// readRange reads n bytes at offset. If a read fails, it returns the error together with the data
// that could be read, in which unreadable pages are zeroed.
func readRange(fsys vfs.FS, path string, offset int64, n int) ([]byte, error) {
	b := make([]byte, n)
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return b, err
	}
	defer f.Close()
	if _, err := f.ReadAt(b, offset); err == nil || err == io.EOF {
		return b, err
	}
	// The page cache can fail a much larger range than the bad sector, so bypass it if possible.
	if direct, err := fsys.OpenFile(path, os.O_RDONLY|vfs.Direct, 0); err == nil {
		defer direct.Close()
		f = direct
	}
	page, end := buffer.New(buffer.Align)[:buffer.Align], offset+int64(n)
	for at := offset - offset%buffer.Align; at < end; at += buffer.Align {
		got, readErr := f.ReadAt(page, at)
		if clear(page[got:]); int64(got) < min(buffer.Align, end-at) {
			err = readErr
		}
		copy(b[max(0, at-offset):], page[max(0, offset-at):])
	}
	return b, err
}

// readFile is like readRange, but reads an entire file.
func readFile(fsys vfs.FS, path string) ([]byte, error) {
	info, err := fsys.Stat(path)
	if err != nil {
		return nil, err
	}
	return readRange(fsys, path, 0, int(info.Size()))
}
