package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/buffer"
	"holdfast/internal/vfs"
)

// Tables are verified with system calls instead of through a mapping. A failed read then returns
// its cause. A hung disk also blocks only the caller, whereas a thread in a page fault cannot be
// preempted and would stall the next garbage collection.

// windowBytes is the usual size of a read.
const windowBytes = 1 << 20

// VerifyTable verifies the entire table at path. It returns a kind.Corrupt error only if a second
// read, which bypasses the page cache, also finds wrong content. If a read fails, the error wraps
// vfs.ErrUnreadable. The pacer may be nil.
func VerifyTable(path string, pace vfs.Pacer) error {
	err := withFile(path, false, func(f vfs.File, size int64) error {
		return checkTable(path, f, size, &vfs.Lookahead{File: f, End: math.MaxInt64, Pace: pace})
	})
	if isCorruption(err) {
		return checkTableOnDisk(path)
	}
	return err
}

// checkTableOnDisk verifies a table without using the page cache.
func checkTableOnDisk(path string) error {
	return withFile(path, true, func(f vfs.File, size int64) error { return checkTable(path, f, size, nil) })
}

// withFile opens a file and calls use, which must read it through a fileWindow.
func withFile(path string, uncached bool, use func(f vfs.File, size int64) error) error {
	flag := os.O_RDONLY
	if uncached {
		flag |= vfs.Direct
	}
	f, err := vfs.OS{}.OpenFile(path, flag, 0)
	if errors.Is(err, vfs.ErrNoDirect) {
		if err = vfs.DropCache(path); err == nil {
			return withFile(path, false, use)
		}
	}
	if err != nil {
		return readError(path, err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return readError(path, err)
	}
	return use(f, size)
}

// fileWindow reads a file in large pieces that are aligned for direct I/O.
type fileWindow struct {
	path      string
	file      io.ReaderAt
	size      int64
	lookahead *vfs.Lookahead // optional
	start     int64          // file offset of data
	data      []byte
}

// read returns n bytes at off, which are valid until the next call.
func (w *fileWindow) read(off, n int64) ([]byte, error) {
	if off < 0 || off+n > w.size {
		return nil, corruptTableError(w.path, fmt.Errorf("%d bytes at offset %d are outside the file", n, off))
	}
	if off < w.start || off+n > w.start+int64(len(w.data)) {
		w.start = off &^ (buffer.Align - 1)
		length := min(max(off+n-w.start, windowBytes), w.size-w.start)
		padded := (length + buffer.Align - 1) &^ (buffer.Align - 1)
		if int64(cap(w.data)) < padded {
			w.data = buffer.New(int(padded))
		}
		if w.lookahead != nil {
			w.lookahead.Prepare(w.start, padded)
		}
		got, err := w.file.ReadAt(w.data[:padded], w.start)
		if w.data = w.data[:got]; int64(got) < length {
			if errors.Is(err, io.EOF) {
				return nil, corruptTableError(w.path, errors.New("the file was truncated"))
			}
			return nil, readError(w.path, fmt.Errorf("offset %d: %w", w.start, err))
		}
	}
	return w.data[off-w.start:][:n], nil
}

// readField returns a field that is followed by its 32-bit length, which ends at the offset end.
func (w *fileWindow) readField(end int64) ([]byte, error) {
	b, err := w.read(end-4, 4)
	if err != nil {
		return nil, err
	}
	n := int64(binary.BigEndian.Uint32(b))
	return w.read(end-4-n, n)
}

// checkTable reads a table once and verifies all of its checksums. Badger's format is:
//
//	table = block... | index | index length | checksum | checksum length
//	block = data | checksum | checksum length
func checkTable(path string, f io.ReaderAt, size int64, lookahead *vfs.Lookahead) error {
	footer := fileWindow{path: path, file: f, size: size}
	tail, blocks := footer, footer
	blocks.lookahead = lookahead
	checksum, err := footer.readField(size)
	if err != nil {
		return err
	}
	rawIndex, err := tail.readField(size - 4 - int64(len(checksum)))
	if err != nil {
		return err
	}
	return catchFaults(path, func() error {
		if !matchesChecksum(rawIndex, checksum) {
			return corruptTableError(path, errors.New("checksum mismatch in the index"))
		}
		index := fb.GetRootAsTableIndex(rawIndex, 0)
		var block fb.BlockOffset
		for n := range index.OffsetsLength() {
			index.Offsets(&block, n)
			b, err := blocks.read(int64(block.Offset()), int64(block.Len()))
			if err != nil {
				return err
			}
			end := int64(len(b) - 4)
			start := end - int64(binary.BigEndian.Uint32(b[end:]))
			if start < 0 || !matchesChecksum(b[:start], b[start:end]) {
				return corruptTableError(path, fmt.Errorf("checksum mismatch in the block at offset %d", block.Offset()))
			}
		}
		return nil
	})
}

func matchesChecksum(data, encoded []byte) bool {
	var checksum pb.Checksum
	return len(data) > 0 && proto.Unmarshal(encoded, &checksum) == nil && y.VerifyChecksum(data, &checksum) == nil
}
