package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/internal/vfs"
)

// The ballast is counted in pieces of 5/16 of a memtable. Each piece is allocated by a separate
// call, because a copy-on-write file system frees an extent only when all of it is truncated.
const (
	// slackPieces are released with a loan for other writers, which can use the released space
	// before Badger does.
	slackPieces = 2
	// flushPieces cover the table of one memtable, which a transaction can overfill by 15%, and the
	// slack, which also takes the start of the next memtable's log.
	flushPieces = 4 + slackPieces
	// ballastPieces cover one flush, and as much again for compactions or a second flush.
	ballastPieces = 2 * flushPieces
	// loanTimeout limits the wait for a table to be written. Badger does not report when it is.
	loanTimeout = 2 * time.Second
)

// errOnLoan means that the ballast cannot be refilled before Badger has written its tables.
var errOnLoan = errors.New("kv: tables are being written")

// BallastConfig configures a Ballast.
type BallastConfig struct {
	Dir           string // of the tables
	MemTableBytes int64
	// Fits reports whether statfs shows enough free space for n more bytes of ballast. refill is
	// true if the ballast was complete before it lent that space.
	Fits func(n int64, refill bool) bool
	// Allocate, if set, replaces fallocate in tests.
	Allocate func(f *os.File, offset, n int64) error
}

// Ballast is disk space that is allocated before Badger maps a new table.
//
// Badger creates each table exclusively, as a sparse file, so the table itself cannot be
// preallocated. An unnamed file holds the space instead, and lends it to the table by shrinking
// just before Badger writes. A limit that statfs does not show then fails the next allocation with
// an error, instead of a page fault with SIGBUS.
//
// The ballast is refilled only while no table is being written, or it would take the space back
// from that table. While statfs shows that space is short, the ballast stays partial or empty, and
// only the caller's checks of the free space protect the tables. A nil Ballast does nothing.
type Ballast struct {
	cfg     BallastConfig
	piece   int64 // in bytes
	err     atomic.Pointer[error]
	blocked atomic.Pointer[error] // why a compaction is waiting
	covered atomic.Bool           // commits need not wait for a refill

	mu     sync.Mutex
	file   *os.File
	pieces int64     // allocated now
	filled bool      // the last refill allocated all pieces
	short  bool      // the last refill stopped at a piece that did not fit
	loans  uint64    // tables announced since the last refill
	lentAt time.Time // of the last loan
	lastID uint64    // of the newest table at the last refill
}

// NewBallast returns the ballast for a database, or nil if the file system cannot preallocate.
// The error has kind.Full if a hidden limit leaves less than twice the ballast, so that a drive
// is not opened only to go offline again. The space is left free for the files that Badger maps
// while it opens; New allocates it.
func NewBallast(cfg BallastConfig) (*Ballast, error) {
	const blockBytes = 64 << 10 // a multiple of the block size of every file system
	if cfg.Allocate == nil {
		cfg.Allocate = allocate
	}
	b := &Ballast{cfg: cfg, piece: (cfg.MemTableBytes*5/16/blockBytes + 1) * blockBytes}
	var err error
	if b.file, err = createUnnamed(filepath.Dir(cfg.Dir)); err == nil {
		err = errors.Join(b.grow(2*ballastPieces), b.shrink(0))
	}
	if err == nil {
		b.lastID, _ = b.newTables()
		return b, nil
	}
	b.Close()
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	return nil, b.wrap(err, 2*ballastPieces)
}

func (b *Ballast) wrap(err error, pieces int64) error {
	what := fmt.Sprintf("kv: cannot allocate %s for tables in %s", quantity.Text(pieces*b.piece), b.cfg.Dir)
	if vfs.IsFull(err) {
		return kind.Wrap(kind.Full, err, "%s; free space or raise the quota", what)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// Close frees the space. It also resets Err, which no later refill would do.
func (b *Ballast) Close() {
	if b != nil && b.file != nil {
		_ = b.file.Close() // it holds no data
		b.err.Store(nil)
	}
}

// Err returns the error of the last refill.
func (b *Ballast) Err() error {
	if b == nil {
		return nil
	}
	if err := b.err.Load(); err != nil {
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

// coverFlush returns when the space for the next flush is allocated or does not fit, or Err reports
// a failure. It waits for at most loanTimeout after the last loan.
func (b *Ballast) coverFlush() {
	for b != nil && !b.covered.Load() && b.Err() == nil {
		if b.refill(); !b.covered.Load() {
			time.Sleep(loanPoll)
		}
	}
}

// lendToFlush releases space for the table of a memtable. It cannot fail or wait, because Badger
// is already building that table; compactions and commits leave this much for it.
//
// Badger reports a flush only after it has started it. If the table is written before this call
// has released the space, an exhausted quota still raises SIGBUS.
func (b *Ballast) lendToFlush() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lend(flushPieces)
}

// lendToCompaction releases space for a table of n bytes. After an error the table must wait.
func (b *Ballast) lendToCompaction(n int64) error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.lendToTable(n)
	if err == nil {
		b.blocked.Store(nil)
	} else if !errors.Is(err, errOnLoan) {
		b.blocked.Store(&err)
	}
	return err
}

func (b *Ballast) lendToTable(n int64) error {
	pieces := n/b.piece + 1
	if b.pieces < b.withSlack(pieces)+flushPieces {
		if err := b.refillLocked(); err != nil {
			return err
		}
		need := pieces + slackPieces + flushPieces
		if err := b.grow(need); err != nil { // only this table is too large
			return errors.Join(b.wrap(err, need), b.shrink(ballastPieces))
		}
	}
	b.lend(b.withSlack(pieces))
	return nil
}

func (b *Ballast) withSlack(pieces int64) int64 {
	if b.loans == 0 {
		return pieces + slackPieces
	}
	return pieces
}

func (b *Ballast) lend(pieces int64) {
	_ = b.shrink(max(0, b.pieces-pieces)) // a failing disk also fails the table
	b.loans++
	b.lentAt = time.Now()
}

// refill allocates the space that was lent, unless tables are still being written. Err reports
// a failure.
func (b *Ballast) refill() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = b.refillLocked()
}

func (b *Ballast) refillLocked() error {
	if b.loans > 0 {
		newest, complete := b.newTables()
		if (!complete || newest < b.lastID+b.loans) && time.Since(b.lentAt) < loanTimeout {
			return errOnLoan
		}
		b.lastID, b.loans = newest, 0
	}
	if err := b.grow(ballastPieces); err != nil {
		// Memtables may still be waiting for their flush, so leave all space to them.
		err = errors.Join(b.wrap(err, ballastPieces), b.shrink(0))
		b.err.Store(&err)
		return err
	}
	b.filled, b.short = b.pieces >= ballastPieces, b.pieces < ballastPieces
	b.err.Store(nil)
	b.covered.Store(true)
	return nil
}

// grow allocates up to that many pieces. It checks the free space before each, because other drives
// on the file system may be allocating too.
func (b *Ballast) grow(pieces int64) error {
	for ; b.pieces < pieces && b.cfg.Fits(b.piece, b.filled); b.pieces++ {
		if err := b.cfg.Allocate(b.file, b.pieces*b.piece, b.piece); err != nil {
			return err
		}
	}
	return nil
}

func (b *Ballast) shrink(pieces int64) error {
	b.pieces = pieces
	b.covered.Store(pieces >= flushPieces || b.short)
	return b.file.Truncate(pieces * b.piece)
}

// newTables returns the highest table ID, and whether all tables after lastID are fully written.
func (b *Ballast) newTables() (newest uint64, complete bool) {
	files, err := os.ReadDir(b.cfg.Dir)
	if err != nil {
		return b.lastID, false
	}
	complete = true
	for _, f := range files {
		if id, ok := table.ParseFileID(f.Name()); ok {
			newest = max(newest, id)
			complete = complete && (id <= b.lastID || isWritten(filepath.Join(b.cfg.Dir, f.Name())))
		}
	}
	return newest, complete
}

// isWritten reports whether Badger has copied a whole table into its file. The last bytes that it
// copies are the length of the checksum, which is never zero.
func isWritten(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return false
	}
	var tail [4]byte
	_, err = f.ReadAt(tail[:], info.Size()-int64(len(tail)))
	return err == nil && slices.Max(tail[:]) > 0
}
