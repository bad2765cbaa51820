package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/internal/vfs"
)

// The ballast is allocated in pieces, each 5/16 of the size of a memtable. Each piece is a separate
// file, so that it can be freed by closing it, which cannot fail. Truncating a single file would
// not work, because btrfs rejects even a truncation when the quota is exhausted.
const (
	// flushPieces is the number of ballast pieces that are kept for the next memtable flush and for
	// the drive's other writes. Compactions may not use them.
	flushPieces = 6
	// ballastPieces is the number of pieces in a full ballast. Half of them are for one memtable
	// flush, and half are for compactions.
	ballastPieces = 2 * flushPieces
	// marginBytes is extra space reserved with each table, to cover the manifest update and file
	// system metadata.
	marginBytes = 1 << 20
	// probeInterval is the delay before a failed allocation is retried. Retries are limited because
	// each failure forces a btrfs commit.
	probeInterval = time.Second
)

// BallastConfig configures a Ballast.
type BallastConfig struct {
	Dir           string // directory that holds the tables
	MemTableBytes int64
	// Fits reports whether there is enough free space, according to statfs, to grow the ballast by
	// n bytes. The refill argument is true if the ballast is only replacing space that it released
	// for a table.
	Fits func(n int64, refill bool) bool
	// Sync, if set, blocks until recently freed space can be allocated again.
	Sync func()
	// Allocate, if set, replaces fallocate in tests.
	Allocate func(f *os.File, n int64) error
}

// Ballast is disk space that is allocated in advance for the tables that Badger will write next.
// Some limits, such as quotas, are not reported by statfs. With a ballast, reaching such a hidden
// limit causes an allocation error instead of a SIGBUS.
//
// Badger creates each table as a sparse file with O_EXCL, so the table itself cannot be
// preallocated. Unnamed files hold the space instead. Just before Badger writes a table, the
// ballast closes some of these files to free their space. This is called a loan (see loan.go).
//
// Near a hidden limit, the ballast holds only enough space for the current contents of the
// memtable, and leaves the rest for deletions (see LimitErr). While statfs reports low free space,
// the ballast stays partly or completely empty. The tables are then protected only by the caller's
// checks of the free space.
//
// The exported methods are no-ops on a nil Ballast.
type Ballast struct {
	cfg     BallastConfig
	piece   int64                 // size of one piece in bytes
	limited atomic.Pointer[error] // the error that keeps the ballast at its minimum size, or nil
	blocked atomic.Pointer[error] // the error that a compaction is waiting on, or nil
	lending atomic.Bool           // whether a loan is active, so that other writes must release ballast too
	writing atomic.Int64          // total bytes of the writes in progress

	mu         sync.Mutex
	files      []*os.File // one file per allocated piece
	keep       int64      // pieces needed to flush the current memtable; changed only by commits
	filled     bool       // whether the last refill allocated all pieces
	short      bool       // whether the last allocation stopped for lack of free space
	failedAt   time.Time  // when allocating the full ballast last failed
	lastWaitAt time.Time  // when a commit or a write last had to wait for the loan
	loan       loan
}

// NewBallast returns the ballast for a database, or nil if the file system does not support
// preallocation. It returns a kind.Full error if a hidden limit, such as a quota, leaves no space
// for the files that Badger maps on startup.
//
// The ballast starts empty, so that those files can use the space. The New function fills it later.
func NewBallast(cfg BallastConfig) (*Ballast, error) {
	const blockBytes = 64 << 10 // a multiple of the block size of every file system
	if cfg.Allocate == nil {
		cfg.Allocate = allocate
	}
	if cfg.Sync == nil {
		cfg.Sync = func() {}
	}
	b := &Ballast{cfg: cfg, piece: (cfg.MemTableBytes*5/16/blockBytes + 1) * blockBytes}
	b.keep = b.piecesFor(marginBytes)
	// Check that unnamed files are supported. An empty file allows this check even on a full disk.
	f, err := createUnnamed(filepath.Dir(cfg.Dir))
	if err != nil {
		err = b.wrapAllocError(err, b.keep)
	} else if err = b.probe(2 * ballastPieces); kind.Is(err, kind.Full) {
		b.setLimited(err)
		err = b.probe(b.keep)
	}
	if f != nil {
		discardFile(f)
	}
	if err == nil {
		cfg.Sync()
		return b, nil
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	return nil, err
}

func (b *Ballast) wrapAllocError(err error, pieces int64) error {
	what := fmt.Sprintf("kv: cannot allocate %s for tables in %s", quantity.FormatBytes(pieces*b.piece), b.cfg.Dir)
	if vfs.IsFull(err) {
		return kind.Wrap(kind.Full, err, "%s; free up disk space or raise the quota", what)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// Close frees the ballast's space. Badger must already be closed.
func (b *Ballast) Close() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.endLoan()
		b.shrink(0)
	}
}

// LimitErr returns an error if the ballast could not be allocated in full. The error persists until
// there is space for twice the full ballast. Until then, the drive should accept only writes that
// free space.
func (b *Ballast) LimitErr() error {
	if b == nil {
		return nil
	}
	if err := b.limited.Load(); err != nil {
		return *err
	}
	return nil
}

// BlockedErr returns an error if a compaction is waiting because the space for its table cannot be
// allocated.
func (b *Ballast) BlockedErr() error {
	if b == nil {
		return nil
	}
	if err := b.blocked.Load(); err != nil {
		return *err
	}
	return nil
}

// refill reallocates the space that was released for tables, unless those tables are still being
// written.
func (b *Ballast) refill() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = b.reserve(b.keep) // a failure is reported by the next commit that needs more space
}

// reserve refills the ballast. It returns an error if it cannot allocate at least the given number
// of pieces. It returns errOnLoan while Badger is writing tables, because refilling would take back
// the space that they need.
func (b *Ballast) reserve(pieces int64) error {
	if !b.tryEndLoan() {
		return errOnLoan
	}
	if b.LimitErr() != nil && time.Since(b.failedAt) >= probeInterval {
		b.setLimited(b.probe(2 * ballastPieces))
	}
	if b.LimitErr() == nil {
		b.setLimited(b.grow(ballastPieces))
		b.filled = b.pieces() >= ballastPieces
	}
	if b.LimitErr() != nil {
		b.short = false
		b.shrink(min(b.pieces(), pieces))
		if err := b.probe(pieces); err != nil {
			return err
		}
	}
	return b.grow(pieces)
}

// setLimited records the result of an attempt to allocate the full ballast.
func (b *Ballast) setLimited(err error) {
	if err == nil {
		b.limited.Store(nil)
		return
	}
	b.limited.Store(&err)
	b.failedAt = time.Now()
}

// probe checks whether the ballast can grow to the given number of pieces, and returns an error if
// not. The number is capped by the free space that statfs reports. The check uses a single large
// allocation, because Btrfs rejects an oversized allocation without taking the remaining space from
// other writers.
func (b *Ballast) probe(pieces int64) error {
	missing := pieces - b.pieces()
	for missing > 0 && !b.cfg.Fits(missing*b.piece, false) {
		missing /= 2
	}
	if missing <= 0 {
		return nil
	}
	// On file systems other than Btrfs, a failed allocation takes all the remaining space. Make new
	// writes wait for b.mu in the meantime.
	if !b.lending.Swap(true) {
		defer b.lending.Store(false)
	}
	f, err := b.allocate(missing * b.piece)
	if err != nil {
		return b.wrapAllocError(err, pieces)
	}
	discardFile(f)
	return nil
}

// grow extends the ballast to at most the given number of pieces. On error, it frees the pieces
// that it added. It checks the free space before each piece, because other drives on the file
// system may be allocating too.
func (b *Ballast) grow(pieces int64) error {
	before := b.pieces()
	for b.pieces() < pieces && b.cfg.Fits(b.piece, b.filled) {
		f, err := b.allocate(b.piece)
		if err != nil {
			b.shrink(before)
			return b.wrapAllocError(err, pieces)
		}
		b.files = append(b.files, f)
	}
	b.short = b.pieces() < pieces
	return nil
}

func (b *Ballast) shrink(pieces int64) {
	for last := b.pieces() - 1; last >= pieces; last-- {
		discardFile(b.files[last])
		b.files = b.files[:last]
	}
}

// allocate creates an unnamed file with n bytes allocated.
func (b *Ballast) allocate(n int64) (f *os.File, err error) {
	err = vfs.RetryOpen(func() error {
		f, err = createUnnamed(filepath.Dir(b.cfg.Dir))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := b.cfg.Allocate(f, n); err != nil {
		discardFile(f)
		return nil, err
	}
	return f, nil
}

// discardFile closes an unnamed file and frees its space.
func discardFile(f *os.File) {
	_ = f.Truncate(0) // closing alone may not free the space: a forked child shares the descriptor until exec
	_ = f.Close()
}

func (b *Ballast) pieces() int64 { return int64(len(b.files)) }

// piecesFor returns the number of pieces needed to hold n bytes.
func (b *Ballast) piecesFor(n int64) int64 { return (max(0, n) + b.piece - 1) / b.piece }
