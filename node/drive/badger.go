package drive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/drive/kv"
)

const (
	// defaultMemTable and minMemTable are bytes. A transaction may hold 15 % of a memtable.
	defaultMemTable, minMemTable = 16 << 20, 2 << 20
	// memTableSteps, each a 32nd, come on top, by the drive's ID: drives of a group fill at the same
	// pace, and would all flush at the same moment, with twice the memory and a stall for everybody.
	memTableSteps, memTableStep = 8, 32
	// tableBytes is the size of a table in the first of the lower levels, and levelBytes that of the level. Badger makes a table in a
	// buffer of twice its size, rounded up to a power of two, adds larger ones as it must, and keeps up to eight such sets per drive.
	// So the first two levels take 8 and 16 MiB, and the table of a memtable fits into the first two buffers, 24 MiB.
	tableBytes = 2560 << 10
	levelBytes = 64 << 20
	// tableGrowth is how many times larger the tables of each further level are. Each table takes a file descriptor and two
	// mappings, and Linux may allow a process no more than 65,530 mappings: 600 GB are some 4,000 tables.
	tableGrowth = 3
	// blockBytes is the size of the blocks of a table. A record with 8 KiB of inlined data fits into one. For a record that does not,
	// Badger allocates the block again, twice as large, and keeps both. Larger blocks cost CPU: each read verifies a whole one.
	blockBytes = 10 << 10
	// memTables is how many may wait to be flushed beside the one that is written.
	memTables = 2
	// valueThreshold keeps every value below it in the tables: Badger's own limit. It must fit into a transaction.
	valueThreshold = 1 << 20
)

// badgerOptions are Badger's, as doc.go demands them.
func badgerOptions(dir string, drive id.Drive, memTable int64) badger.Options {
	memTable += int64(drive[id.Size-1]%memTableSteps) * (memTable / memTableStep)
	o := badger.DefaultOptions(dir)
	o.TableSizeMultiplier = tableGrowth // it has no method
	return o.
		WithSyncWrites(false). // its own log is never trusted
		WithMemTableSize(memTable).
		WithNumMemtables(memTables).
		WithBaseTableSize(min(tableBytes, memTable)).
		WithBlockSize(blockBytes).
		WithBaseLevelSize(levelBytes).
		WithValueThreshold(min(valueThreshold, memTable/8)).
		WithValueLogFileSize(1 << 20). // never used; the smallest there is
		WithChecksumVerificationMode(options.OnBlockRead).
		WithCompression(options.None). // sealed bytes do not compress
		WithBlockCacheSize(0).         // the page cache does it; blocks are mapped
		WithIndexCacheSize(0).
		WithDetectConflicts(false). // every key has one writer
		WithNumCompactors(2).       // the fewest it allows; each polls every 50 ms
		WithMetricsEnabled(false).
		WithBypassLockGuard(true) // the drive's own lock covers it
}

// openBadger opens the database, whose state is then exactly what its tables hold. If it is
// missing, or so damaged that it does not open, a new one takes its place and fresh is true.
func (d *Drive) openBadger(ctx context.Context) error {
	dir := filepath.Join(d.cfg.Path, badgerName)
	if err := d.cfg.FS.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("drive: make %s: %w", dir, err)
	}
	manifest := filepath.Join(dir, badger.ManifestFilename)
	if _, err := d.cfg.FS.Stat(manifest); errors.Is(err, fs.ErrNotExist) {
		d.fresh = true
	} else if err != nil {
		return fmt.Errorf("drive: stat %s: %w", manifest, err)
	}
	if err := dropMemtables(dir); err != nil {
		return err
	}
	var db *kv.DB
	err := marked(dir)
	if err == nil {
		db, err = d.openKV(ctx, dir)
	}
	if kind.Is(err, kind.Canceled) {
		return err
	}
	if ofMachine(err) {
		return fmt.Errorf("drive: open database: %w", err)
	}
	if err != nil {
		d.log.Error("metadata on the drive cannot be opened; rebuilding it", "error", err)
		if db, err = d.replaceBadger(ctx, dir, err); err != nil {
			return err
		}
	}
	d.db = db
	return nil
}

// marked says why a database must not be used again, if it was found damaged while it was in use.
func marked(dir string) error {
	why, err := os.ReadFile(filepath.Join(dir, kv.Mark))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("drive: read the mark of damage: %w", err)
	}
	return kind.New(kind.Damaged, "drive: found while it was in use: %s", strings.TrimSpace(string(why)))
}

func (d *Drive) openKV(ctx context.Context, dir string) (*kv.DB, error) {
	if err := prepareBadgerFiles(dir); err != nil {
		return nil, err
	}
	tables, err := openTables(ctx, dir)
	if err != nil {
		return nil, err
	}
	options := badgerOptions(dir, d.identity.Drive, d.cfg.MemTableBytes)
	d.ballast, err = kv.NewBallast(kv.BallastConfig{
		Dir: dir, MemTableBytes: options.MemTableSize, Fits: d.ballastFits, Sync: d.syncBallast, Allocate: d.cfg.allocate,
	})
	if err != nil {
		tables.Close()
		return nil, err
	}
	d.compactions = kv.NewCompactions(badgerLogger{d.log.With("part", "badger"), d.failInBadger, &complaints{}}, d.compactionRoom, d.ballast)
	db, err := badger.Open(options.WithLogger(d.compactions))
	if err != nil {
		tables.Close()
		d.ballast.Close()
		return nil, err
	}
	opened, err := kv.New(kv.Config{
		Badger: db, Dir: dir, Tables: tables, OnDamage: d.onDamage, Logger: d.log,
		Room: d.tableRoom, OnNoSpace: d.Fail, Spare: d.spare, Compactions: d.compactions,
	})
	if err != nil {
		defer d.ballast.Close()
		return nil, errors.Join(err, db.Close())
	}
	return opened, nil
}

func (d *Drive) onDamage(err error) {
	d.log.Error("metadata on the drive is corrupt; rebuilding it", "error", err)
	if d.cfg.OnDamage != nil {
		d.cfg.OnDamage(d.identity.Drive, err)
	}
}

// dropMemtables deletes the logs of Badger's memtables before it can see them: they were never
// synced, so after a power cut an older transaction in them may be gone while a newer one is
// there. What they held is replayed from the drive's own logs. After a clean stop there are none.
func dropMemtables(dir string) error {
	names, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("drive: list %s: %w", dir, err)
	}
	for _, n := range names {
		if !strings.HasSuffix(n.Name(), ".mem") {
			continue
		}
		if err := os.Remove(filepath.Join(dir, n.Name())); err != nil {
			return fmt.Errorf("drive: drop memtable log: %w", err)
		}
	}
	return nil
}

// ofMachine reports whether err is the machine's and not the database's: then it may be whole. Badger makes text of errors that it wraps; where
// a file of its is missing or too short, that is a text of the system, too.
func ofMachine(err error) bool {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno != syscall.ENOENT
	}
	return err != nil && !kind.Is(err, kind.Damaged) && says(err.Error(), func(e syscall.Errno) bool { return e != syscall.ENOENT && e != syscall.EINVAL })
}

// replaceBadger moves a database that does not open aside, in place of the one moved before it. One without tables has nothing, and does not
// take that place: what was moved aside before may be the last that is left of some metadata.
func (d *Drive) replaceBadger(ctx context.Context, dir string, cause error) (*kv.DB, error) {
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("drive: list %s: %w", dir, err)
	}
	old, aside := dir, dir+quarantineSuffix
	if slices.ContainsFunc(names, func(n fs.DirEntry) bool { return strings.HasSuffix(n.Name(), ".sst") }) {
		old = aside
	}
	if err := os.RemoveAll(old); err != nil {
		return nil, fmt.Errorf("drive: clear %s: %w", old, err)
	}
	if old == aside {
		if err := d.cfg.FS.Rename(dir, aside); err != nil {
			return nil, fmt.Errorf("drive: move %s aside: %w", dir, err)
		}
	}
	d.fresh = true
	db, err := d.openKV(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("drive: open a new database after %w: %w", cause, err)
	}
	return db, nil
}

// badgerLogger is slog for Badger. What it calls information is for developers.
type badgerLogger struct {
	log *slog.Logger
	// fail takes the drive out: Badger tries again for ever where an fsync fails, and tells nobody else.
	fail func(error)
	told *complaints
}

// repeatAfter is how long Badger's complaints of one kind are left out after the first: it tries some things again every second.
const repeatAfter = 10 * time.Minute

// complaints knows when Badger last complained, by the format of the message: there are a few dozen.
type complaints struct {
	mu   sync.Mutex
	last map[string]time.Time
}

func (c *complaints) fresh(format string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if last, known := c.last[format]; known && now.Sub(last) < repeatAfter {
		return false
	}
	if c.last == nil {
		c.last = map[string]time.Time{}
	}
	c.last[format] = now
	return true
}

func (l badgerLogger) Errorf(f string, a ...any) { l.tell(slog.LevelError, f, a) }

func (l badgerLogger) Warningf(f string, a ...any) { l.tell(slog.LevelWarn, f, a) }

func (l badgerLogger) tell(level slog.Level, f string, a []any) {
	if l.told.fresh(f) {
		l.log.Log(context.Background(), level, strings.TrimSpace(fmt.Sprintf(f, a...)))
	}
	l.judge(a)
}

// judge looks for errors of the device, and for failed updates of the manifest. Badger makes text of an error that it wraps.
func (l badgerLogger) judge(args []any) {
	for _, a := range args {
		err, ok := a.(error)
		if !ok {
			continue
		}
		if saysBroken(err.Error()) || isManifestFull(err) {
			l.fail(fmt.Errorf("drive: database: %w", err))
		}
	}
}

func (l badgerLogger) Infof(string, ...any)  {}
func (l badgerLogger) Debugf(string, ...any) {}

// KV is the database that the shard index ('s…' keys) and the group replicas ('g…' and 'r…'
// keys) share. See doc.go for what a writer must heed.
func (d *Drive) KV() *kv.DB { return d.db }

// Version is at or above the version of every transaction that was committed before the call.
func (d *Drive) Version() uint64 {
	txn := d.db.Badger().NewTransaction(false)
	defer txn.Discard()
	return txn.ReadTs()
}

// flushedFor is how long the answer of Flushed is believed: to ask Badger costs a look at every
// table, and callers ask often.
const flushedFor = 20 * time.Millisecond

// Flushed is up to which version Badger's tables hold every transaction: those survive
// anything, the others live on in the drive's logs alone. It never goes down.
func (d *Drive) Flushed() uint64 {
	d.flushMu.Lock()
	known := d.flushed
	if time.Since(d.flushAsked) < flushedFor {
		d.flushMu.Unlock()
		return known
	}
	d.flushAsked = time.Now()
	d.flushMu.Unlock() // the disk may hang below
	highest := known
	for _, t := range d.db.Badger().Tables() {
		highest = max(highest, t.MaxVersion)
	}
	if highest == known {
		return known
	}
	// Badger syncs a table's bytes but leaves its name to the file system.
	if err := d.cfg.FS.SyncDir(filepath.Join(d.cfg.Path, badgerName)); err != nil {
		d.Fail(fmt.Errorf("drive: sync %s: %w", badgerName, err))
		return known
	}
	d.flushMu.Lock()
	defer d.flushMu.Unlock()
	d.flushed = max(d.flushed, highest)
	return d.flushed
}
