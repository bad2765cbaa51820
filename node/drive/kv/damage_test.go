package kv

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

func isUnreadable(err error) bool {
	return errors.Is(err, vfs.ErrUnreadable) && kind.Is(err, kind.Unavailable)
}

func TestCorruptBlockFailsOnlyItsTransactions(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	d := openDBWithOptions(t, manualOptions(dir))
	flipByte(t, table.NewFilename(3, dir), 5000)
	if err := m.check(t, d); !isCorruption(err) {
		t.Errorf("got %v, want kind.Corrupt", err)
	}
	must(t, m.checkScan(t, d, "key01", ""))
	mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(1), nil) })
}

func TestWrongContentInMemoryIsNotCorruption(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	d := openDBWithOptions(t, manualOptions(dir))
	d.tables[3].data[5000] ^= 1 // the mapping is private
	if err := m.checkScan(t, d, "key", ""); !isUnreadable(err) {
		t.Errorf("got %v, want vfs.ErrUnreadable", err)
	}
}

func TestPageFaultIsNotCorruption(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	d := openDBWithOptions(t, manualOptions(dir))
	path := table.NewFilename(3, dir)
	b, err := os.ReadFile(path)
	must(t, errors.Join(err, os.Truncate(path, 0))) // causes SIGBUS, as an I/O error does
	if err := m.check(t, d); !isUnreadable(err) || d.FlushedVersion() == 0 {
		t.Errorf("got %v, want vfs.ErrUnreadable", err)
	}
	must(t, os.WriteFile(path, b, 0o600))
	must(t, m.check(t, d))
}

type failingReader struct{ err error }

func (r failingReader) ReadAt([]byte, int64) (int, error) { return 0, r.err }

func TestCheckTableClassifiesReadErrors(t *testing.T) {
	t.Parallel()
	for cause, ok := range map[error]func(error) bool{
		syscall.EIO:    isUnreadable,
		syscall.ENOMEM: func(err error) bool { return isShortage(err) && !isDamage(err) },
		io.EOF:         isCorruption,
	} {
		if err := checkTable("table", failingReader{cause}, 100, nil); !ok(err) {
			t.Errorf("%v was reported as %v (%v)", cause, err, kind.Of(err))
		}
	}
}

func FuzzCheckTable(f *testing.F) {
	f.Add(make([]byte, 16))
	f.Add([]byte("index\x00\x00\x00\x05\x10\x01\x00\x00\x00\x02"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := checkTable("table", bytes.NewReader(b), int64(len(b)), nil); err != nil && !isCorruption(err) {
			t.Errorf("a successful read caused %v", err)
		}
	})
}
