package kv

import (
	"io/fs"
	"time"

	"holdfast/internal/vfs"
)

// writeOverhead is the number of bytes added to the size of each write, to cover partial file
// system blocks at both ends.
const writeOverhead = 8 << 10

// GuardWrites wraps a file system so that its writes cannot take the space that the ballast has
// released for a table. The getBallast function is called whenever a file is opened, and may return
// nil.
func GuardWrites(inner vfs.FS, getBallast func() *Ballast) vfs.FS {
	return guardedFS{inner, getBallast}
}

type guardedFS struct {
	vfs.FS
	ballast func() *Ballast
}

func (g guardedFS) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := g.FS.OpenFile(path, flag, perm)
	if b := g.ballast(); err == nil && b != nil {
		return guardedFile{f, b}, nil
	}
	return f, err
}

type guardedFile struct {
	vfs.File
	ballast *Ballast
}

func (f guardedFile) WriteAt(p []byte, off int64) (int, error) {
	n := int64(len(p)) + writeOverhead
	f.ballast.startWrite(n)
	defer f.ballast.writing.Add(-n)
	return f.File.WriteAt(p, off)
}

func (f guardedFile) WriteVec(bufs [][]byte, off int64) (int64, error) {
	n := int64(writeOverhead)
	for _, p := range bufs {
		n += int64(len(p))
	}
	f.ballast.startWrite(n)
	defer f.ballast.writing.Add(-n)
	return f.File.WriteVec(bufs, off)
}

func (f guardedFile) Allocate(off, n int64) error {
	f.ballast.startWrite(n + writeOverhead)
	defer f.ballast.writing.Add(-n - writeOverhead)
	return f.File.Allocate(off, n)
}

// startWrite registers a write of n bytes as in progress. If space is currently lent to a table, it
// first releases n more bytes from the ballast. If that is not possible, it waits up to loanTimeout
// for the loan to end.
func (b *Ballast) startWrite(n int64) {
	if b.writing.Add(n); !b.lending.Load() {
		return
	}
	for deadline := time.Now().Add(loanTimeout); !b.chargeWrite(n) && time.Now().Before(deadline); {
		b.writing.Add(-n)
		time.Sleep(loanPollInterval)
		b.writing.Add(n)
	}
}

// chargeWrite reports whether a write of n bytes may start. If space is currently lent to a table,
// it first tries to release space for the write from the ballast.
func (b *Ballast) chargeWrite(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.loan.tables == 0 || b.extendLoan(n, b.keep) || b.short || b.tryEndLoan() {
		return true
	}
	b.lastWaitAt = time.Now()
	return false
}
