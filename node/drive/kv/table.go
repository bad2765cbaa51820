package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime/debug"
	"syscall"

	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

// bitDelete is the bit that marks a tombstone in the meta byte of a stored Badger value.
const bitDelete = 1

// tableHandle is an open table. It never releases its reference to the underlying table.Table,
// because releasing the last reference would delete the file.
type tableHandle struct {
	t    *table.Table
	path string
	data []byte // the memory-mapped file
	sets int    // number of table sets that contain this table; guarded by DB.mu
}

// keyVersion describes one version of a key. The zero value means that no version was found.
type keyVersion struct {
	ts      uint64
	deleted bool
}

var errUnreadableBlock = errors.New("unreadable block")

// openTable maps a table into memory and verifies its index.
func openTable(path string) (h *tableHandle, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // the mapping outlives the descriptor
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() < 8 || int64(int(info.Size())) != info.Size() {
		return nil, corruptTableError(path, fmt.Errorf("invalid file size %d", info.Size()))
	}
	data, err := syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", path, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, syscall.Munmap(data))
		}
	}()
	err = catchFaults(path, func() error {
		if err := copyIndexToMemory(f, data); err != nil {
			return corruptTableError(path, err)
		}
		t, err := table.OpenTable(&z.MmapFile{Data: data, Fd: f}, table.Options{ReadOnly: true, ChkMode: options.OnBlockRead, Compression: options.None})
		if err != nil {
			return corruptTableError(path, err)
		}
		h = &tableHandle{t: t, path: path, data: data}
		return nil
	})
	return h, err
}

// copyIndexToMemory copies a table's index and footer from the file into the private mapping, so
// that later changes to the file cannot affect the index. The footer consists of the index length,
// the checksum and the checksum length.
func copyIndexToMemory(f *os.File, data []byte) error {
	end := len(data) - 4
	sum := int(binary.BigEndian.Uint32(data[end:]))
	if sum > end-4 {
		return errors.New("invalid checksum length")
	}
	end -= sum + 4
	index := int(binary.BigEndian.Uint32(data[end:]))
	if index > end {
		return errors.New("invalid index length")
	}
	// Writing to a private mapping creates private copies of its pages.
	if _, err := f.ReadAt(data[end-index:], int64(end-index)); err != nil {
		// Include only the text of err. If it were wrapped, it would be classified as a system
		// error instead of as corruption.
		return fmt.Errorf("%w: %s", errUnreadableBlock, err.Error())
	}
	return nil
}

func corruptTableError(path string, err error) error {
	return kind.Wrap(kind.Corrupt, err, "kv: %s", path)
}

// catchFaults calls f. If Badger's table reader panics or a memory fault occurs, it returns a
// corruption error.
func catchFaults(path string, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = corruptTableError(path, fmt.Errorf("%w: %v", errUnreadableBlock, v))
		}
	}()
	return f()
}

func (h *tableHandle) close() error { return syscall.Munmap(h.data) }

// verify checks the checksums of all blocks in the table.
func (h *tableHandle) verify() error {
	return catchFaults(h.path, func() error {
		if err := h.t.VerifyChecksum(); err != nil {
			return corruptTableError(h.path, err)
		}
		return nil
	})
}

// VerifyTable verifies the entire table at path. It returns a kind.Corrupt error if the table is
// corrupt. The pacer may be nil.
func VerifyTable(path string, pace vfs.Pacer) error {
	if err := prefetch(path, pace); err != nil {
		return err
	}
	h, err := openTable(path)
	if err != nil {
		return err
	}
	return errors.Join(h.verify(), h.close())
}

// prefetchBufferBytes is the size of each read in prefetch.
const prefetchBufferBytes = 1 << 20

// prefetch reads a file into the page cache. If the disk is hung, the thread then blocks in a
// system call instead of in a page fault. This matters because the Go runtime cannot preempt a
// thread in a page fault, so the next garbage collection would stall the whole process.
func prefetch(path string, pace vfs.Pacer) error {
	f, err := vfs.OS{}.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	lookahead, buf := vfs.Lookahead{File: f, End: math.MaxInt64, Pace: pace}, make([]byte, prefetchBufferBytes)
	for off := int64(0); ; off += prefetchBufferBytes {
		lookahead.Prepare(off, prefetchBufferBytes)
		if _, err := f.ReadAt(buf, off); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("kv: read %s: %w", path, err)
		}
	}
}

// newestVersion returns the newest version of a key in the table. versionedKey is the key followed
// by the highest version to consider, and hash is Badger's hash of the key without the version.
func (h *tableHandle) newestVersion(versionedKey []byte, hash uint32) (v keyVersion, err error) {
	if y.CompareKeys(versionedKey, h.t.Biggest()) > 0 || h.t.DoesNotHave(hash) {
		return keyVersion{}, nil
	}
	it := h.t.NewIterator(table.NOCACHE)
	defer it.Close()
	it.Seek(versionedKey)
	if !it.Valid() { // the table has a key at or after the one sought, so Seek must find an entry
		return keyVersion{}, corruptTableError(h.path, errUnreadableBlock)
	}
	if y.SameKey(versionedKey, it.Key()) {
		v = keyVersion{ts: y.ParseTs(it.Key()), deleted: it.Value().Meta&bitDelete != 0}
	}
	return v, nil
}
