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

// The ballast is counted in pieces of 5/16 of a memtable. Each piece is a separate file, because
// btrfs rejects even a truncation when the quota is exhausted, whereas closing cannot fail.
const (
	// flushPieces are left by compactions for the next flush and for the drive's other writes.
	flushPieces = 6
	// ballastPieces cover one flush, and as much again for compactions.
	ballastPieces = 2 * flushPieces
	// marginBytes are added to each table for the manifest and the file system's own metadata.
	marginBytes = 1 << 20
	// probeEvery is the pause after a failed allocation. Each failure makes btrfs commit.
	probeEvery = time.Second
)

// BallastConfig configures a Ballast.
type BallastConfig struct {
	Dir           string // of the tables
	MemTableBytes int64
	// Fits reports whether statfs shows enough free space for n more bytes of ballast. refill is
	// true if the ballast was complete before it lent that space.
	Fits func(n int64, refill bool) bool
	// Sync, if set, returns when space that was just freed can be allocated again.
	Sync func()
	// Allocate, if set, replaces fallocate in tests.
	Allocate func(f *os.File, n int64) error
}

// Ballast is disk space that is allocated before Badger maps a new table.
//
// Badger creates each table exclusively, as a sparse file, so the table itself cannot be
// preallocated. Unnamed files hold the space instead, and some are closed to lend it to the table
// before Badger starts to write (see loan.go). A limit that statfs does not show then fails an
// allocation with an error, instead of a page fault with SIGBUS.
//
// Close to such a limit, the ballast holds only the space for the current contents of the memtable,
// and leaves the rest to deletions (see Limited). While statfs shows that space is short, the
// ballast stays partial or empty, and only the caller's checks of the free space protect the
// tables. The exported methods of a nil Ballast do nothing.
type Ballast struct {
	cfg     BallastConfig
	piece   int64                 // in bytes
	limited atomic.Pointer[error] // why the ballast is at its minimum
	blocked atomic.Pointer[error] // why a compaction is waiting
	lending atomic.Bool           // writes must be charged to the loan
	writing atomic.Int64          // bytes of the writes in progress

	mu       sync.Mutex
	files    []*os.File // one for each piece that is allocated now
	keep     int64      // pieces for the table of the current memtable; only commits change it
	filled   bool       // the last refill allocated all pieces
	short    bool       // the last allocation stopped at a piece that did not fit
	failedAt time.Time  // of the last attempt to allocate the whole ballast
	wantedAt time.Time  // when a commit or a write last had to wait for the loan
	loan     loan
}

// NewBallast returns the ballast for a database, or nil if the file system cannot preallocate.
// The error has kind.Full if a hidden limit leaves no space for the files that Badger maps while it
// opens. All space is left free for these files; New allocates the ballast.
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
	f, err := createUnnamed(filepath.Dir(cfg.Dir)) // detects a lack of support even if no piece fits
	if err != nil {
		err = b.wrap(err, b.keep)
	} else if err = b.probe(2 * ballastPieces); kind.Is(err, kind.Full) {
		b.limit(err)
		err = b.probe(b.keep)
	}
	if f != nil {
		discard(f)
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

func (b *Ballast) wrap(err error, pieces int64) error {
	what := fmt.Sprintf("kv: cannot allocate %s for tables in %s", quantity.Text(pieces*b.piece), b.cfg.Dir)
	if vfs.IsFull(err) {
		return kind.Wrap(kind.Full, err, "%s; free space or raise the quota", what)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// Close frees the space. Badger must be closed.
func (b *Ballast) Close() {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.endLoan()
		b.shrink(0)
	}
}

// Limited returns an error from the moment that the whole ballast cannot be allocated until twice
// as much can. Meanwhile the drive should accept only writes that free space.
func (b *Ballast) Limited() error {
	if b == nil {
		return nil
	}
	if err := b.limited.Load(); err != nil {
		return *err
	}
	return nil
}

// Blocked returns an error while a compaction waits because its space cannot be allocated.
func (b *Ballast) Blocked() error {
	if b == nil {
		return nil
	}
	if err := b.blocked.Load(); err != nil {
		return *err
	}
	return nil
}

// refill allocates the space that was lent, unless tables are still being written.
func (b *Ballast) refill() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = b.reserve(b.keep) // the next commit that needs more space reports a failure
}

// reserve refills the ballast, and returns an error if it cannot hold at least that many pieces.
// It returns errOnLoan while tables are being written, because it would take their space.
func (b *Ballast) reserve(pieces int64) error {
	if !b.loanEnded() {
		return errOnLoan
	}
	if b.Limited() != nil && time.Since(b.failedAt) >= probeEvery {
		b.limit(b.probe(2 * ballastPieces))
	}
	if b.Limited() == nil {
		b.limit(b.grow(ballastPieces))
		b.filled = b.pieces() >= ballastPieces
	}
	if b.Limited() != nil {
		b.short = false
		b.shrink(min(b.pieces(), pieces))
		if err := b.probe(pieces); err != nil {
			return err
		}
	}
	return b.grow(pieces)
}

// limit records the result of an attempt to allocate the whole ballast.
func (b *Ballast) limit(err error) {
	if err == nil {
		b.limited.Store(nil)
		return
	}
	b.limited.Store(&err)
	b.failedAt = time.Now()
}

// probe returns an error if the ballast could not grow to that many pieces, or to as many as fit.
// It uses a single call, which btrfs rejects without taking the remaining space from other writers.
func (b *Ballast) probe(pieces int64) error {
	missing := pieces - b.pieces()
	for missing > 0 && !b.cfg.Fits(missing*b.piece, false) {
		missing /= 2
	}
	if missing <= 0 {
		return nil
	}
	if !b.lending.Swap(true) { // other file systems take it, so make new writes wait for mu
		defer b.lending.Store(false)
	}
	f, err := b.allocate(missing * b.piece)
	if err != nil {
		return b.wrap(err, pieces)
	}
	discard(f)
	return nil
}

// grow allocates up to that many pieces, or none after an error. It checks the free space before
// each piece, because other drives on the file system may be allocating too.
func (b *Ballast) grow(pieces int64) error {
	before := b.pieces()
	for b.pieces() < pieces && b.cfg.Fits(b.piece, b.filled) {
		f, err := b.allocate(b.piece)
		if err != nil {
			b.shrink(before)
			return b.wrap(err, pieces)
		}
		b.files = append(b.files, f)
	}
	b.short = b.pieces() < pieces
	return nil
}

func (b *Ballast) shrink(pieces int64) {
	for last := b.pieces() - 1; last >= pieces; last-- {
		discard(b.files[last])
		b.files = b.files[:last]
	}
}

// allocate returns an unnamed file of n bytes.
func (b *Ballast) allocate(n int64) (f *os.File, err error) {
	err = vfs.Patiently(func() error {
		f, err = createUnnamed(filepath.Dir(b.cfg.Dir))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := b.cfg.Allocate(f, n); err != nil {
		discard(f)
		return nil, err
	}
	return f, nil
}

// discard frees the space of an unnamed file, which holds no data.
func discard(f *os.File) {
	_ = f.Truncate(0) // a child process shares the descriptor until it calls exec
	_ = f.Close()
}

func (b *Ballast) pieces() int64 { return int64(len(b.files)) }

// piecesFor returns the number of pieces that hold n bytes.
func (b *Ballast) piecesFor(n int64) int64 { return (max(0, n) + b.piece - 1) / b.piece }
