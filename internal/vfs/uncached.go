package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"

	"holdfast/internal/buffer"
)

// ReadError describes a failed read. It matches ErrUnreadable.
type ReadError struct {
	Path   string
	Offset int64 // start of the page or block that could not be read
	Err    error
}

func (e *ReadError) Error() string {
	return fmt.Sprintf("cannot read %s at offset %d: %v", e.Path, e.Offset, e.Err)
}

// Unwrap returns ErrUnreadable and the underlying error.
func (e *ReadError) Unwrap() []error { return []error{ErrUnreadable, e.Err} }

// ReadUncached is like File.ReadAt, but reads from the disk, one page at a time. It returns all
// bytes that precede the first unreadable page, and a *ReadError for that page. An ordinary read
// cannot do this, because the page cache loads up to 2 MiB as a unit, and one bad sector fails the
// whole unit. If the file cannot be opened, the error is not a *ReadError.
func ReadUncached(fsys FS, path string, p []byte, off int64) (n int, err error) {
	f, err := fsys.OpenFile(path, os.O_RDONLY|Direct, 0)
	if errors.Is(err, ErrNoDirect) {
		if err = DropCache(path); err == nil {
			f, err = fsys.OpenFile(path, os.O_RDONLY, 0)
		}
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	page := buffer.New(buffer.Align)[:buffer.Align]
	for n < len(p) {
		at := off + int64(n)
		if at >= size {
			return n, io.EOF
		}
		start := at - at%buffer.Align
		// The error is irrelevant if the page is complete. After a short last page, ReadAt continues
		// at an unaligned offset, which some file systems reject.
		got, err := f.ReadAt(page, start)
		if int64(got) < min(buffer.Align, size-start) {
			return n, &ReadError{path, start, err}
		}
		n += copy(p[n:], page[at-start:got])
	}
	return n, nil
}
