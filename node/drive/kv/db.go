package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
)

// refreshInterval is how often DB checks whether its table handles need updating.
const refreshEvery = 250 * time.Millisecond

// dirQuietPeriod is how long DB keeps refreshing its handles after the directory last changed.
const settleAfter = 2 * time.Second

// errorLogInterval is the minimum interval between log messages about failed refreshes.
const tellEvery = time.Minute

// CorruptionMarkerName is the name of the file that marks the database in its directory as corrupt.
const Mark = "DAMAGED"

// Config configures a DB.
type Config struct {
	// Badger is the open database. It must not use its value log, compression or encryption.
	Badger *badger.DB
	// Dir is Badger's directory.
	Dir string
	// OnCorruption, if set, is called once, on a separate goroutine, when corruption is detected.
	OnDamage func(error)
	// CheckSpace, if set, is called before each commit. It returns an error if the file system is
	// too full for writes.
	Room func() error
	// OnNoSpace, if set, is called when a commit fails because the ballast cannot be allocated.
	OnNoSpace func(error)
	// Spare, if set, returns how many bytes a compaction may write, and whether space is so short
	// that deleted data should be compacted away. It requires Compactions.
	Spare func() (bytes int64, short bool)
	// Compactions, if set, must be the logger that Badger was opened with.
	Compactions *Compactions
	// Tables, if set, holds the tables that were opened before Badger. DB closes them, even if New
	// fails.
	Tables *Tables
	// Logger receives messages for operators. By default, nothing is logged.
	Logger *slog.Logger
}

// DB wraps a Badger database and detects corruption in its tables. It is safe for concurrent use.
type DB struct {
	cfg    Config
	damage atomic.Pointer[error]

	refreshing sync.Mutex
	mu         sync.Mutex
	tables     map[uint64]*handle // the handles in current, by table ID
	current    *set
	shape      []place // the layout of current, as reported by Badger
	holds      []*hold // candidates for future table sets; guarded by refreshing
	gaps       gaps

	ballast    *Ballast
	committing chan struct{} // semaphore held during a commit if there is a ballast
	written    atomic.Bool   // whether anything was written since the last garbage estimate
	short      chan struct{} // wakes reclaimLoop

	history       manifest  // counts the tables created by compactions
	looked, told  time.Time // used only by run
	touched       time.Time // last observed modification time of the directory
	changed       time.Time // when dirModTime was first observed
	stop, stopped chan struct{}
	closing       sync.Once
	closeErr      error
}

// tableLevel identifies a table and its level.
type place struct {
	id    uint64
	level int
}

// New creates a DB and opens handles on Badger's tables. Closing the DB also closes Badger.
func New(cfg Config) (*DB, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	d := &DB{cfg: cfg, stop: make(chan struct{}), stopped: make(chan struct{}), history: manifestOf(cfg.Dir)}
	d.current, d.tables = firstSet(cfg.Tables)
	d.short, d.committing = make(chan struct{}, 1), make(chan struct{}, 1)
	d.written.Store(true)
	if cfg.Compactions != nil {
		d.ballast = cfg.Compactions.ballast
		cfg.Compactions.db.Store(d)
	}
	d.sample()
	// do this first, because tables compacted earlier are never verified
	if err := errors.Join(d.refresh(), d.balance()); err != nil {
		d.endHolds()
		d.release(d.exchange(&set{users: 1}, nil, nil))
		return nil, err
	}
	d.divertLog()
	d.ballast.refill()
	go d.run()
	return d, nil
}

func (d *DB) run() {
	defer close(d.stopped)
	var logs sync.WaitGroup
	logs.Go(d.followLogs)
	logs.Go(d.reclaimLoop)
	defer logs.Wait()
	for limited := false; ; {
		select {
		case <-time.After(beat.In(refreshEvery)):
		case <-d.stop:
			return
		}
		d.ballast.refill()
		limited = d.logLimit(limited)
		if d.Damage() == nil {
			d.look()
			d.checkSpace()
		}
	}
}

// refreshIfChanged refreshes the table handles if the tables may have changed. A failure, typically
// a lack of file descriptors or mappings, is logged and retried on the next tick. Until then, newer
// tables are not verified.
func (d *DB) look() {
	d.refreshing.Lock()
	d.sample()
	d.refreshing.Unlock()
	now := time.Now()
	if !d.stirred(now) {
		return
	}
	err := errors.Join(d.refresh(), d.balance())
	if err == nil {
		d.looked = now
		return
	}
	if d.Damage() == nil && now.Sub(d.told) >= tellEvery {
		d.told = now
		d.cfg.Logger.Error("cannot prepare the drive's metadata database; check the file system and the limits on open files and memory mappings", "dir", d.cfg.Dir, "error", err)
	}
}

// dirChangedRecently reports whether the directory changed after, or shortly before, the last
// refresh. This is much cheaper than listing the tables. Badger registers a table shortly after
// creating its file, and then deletes a log or the compacted tables, which changes the directory
// again.
func (d *DB) stirred(now time.Time) bool {
	info, err := os.Stat(d.cfg.Dir)
	if err != nil {
		return true
	}
	if at := info.ModTime(); !at.Equal(d.touched) { // any difference counts, because the clock may have been set back
		d.touched, d.changed = at, now
	}
	return d.looked.Sub(d.changed) <= settleAfter
}

// Badger returns the underlying database. Reads through it bypass verification.
func (d *DB) Badger() *badger.DB { return d.cfg.Badger }

// CorruptionErr returns the first corruption error detected, or nil if there has been none.
func (d *DB) Damage() error {
	if err := d.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// MarkCorrupt writes the corruption marker to dir, so that the drive creates a new database when it
// is next opened.
func Condemn(dir string, why error) error {
	return os.WriteFile(filepath.Join(dir, Mark), []byte(why.Error()+"\n"), 0o600)
}

// ReportCorruption disables the database because of corruption detected elsewhere, as if a read had
// found it.
func (d *DB) Report(err error) { _ = d.found(err) }

// recordCorruption records err, writes the marker and calls OnCorruption, unless corruption was
// already recorded. It returns the first recorded error.
func (d *DB) found(err error) error {
	if !d.damage.CompareAndSwap(nil, &err) {
		return d.Damage()
	}
	// Failing to write the marker is harmless: either the corrupt table is detected again, or this
	// process rebuilds the replicas.
	_ = Condemn(d.cfg.Dir, err)
	if d.cfg.OnDamage != nil {
		go d.cfg.OnDamage(err)
	}
	return err
}

// maxRefreshAttempts limits the attempts to get a stable view of the tables during a refresh.
const refreshTries = 5

// refresh updates the handles to match Badger's current tables, and verifies the tables that were
// compacted away.
func (d *DB) refresh() error {
	d.refreshing.Lock()
	defer d.refreshing.Unlock()
	shape := d.places()
	if slices.Equal(shape, d.shape) {
		return nil
	}
	for range refreshTries {
		let := d.pin()
		again := d.places()
		if slices.Equal(shape, again) {
			return d.update(shape, let)
		}
		let()
		shape = again
	}
	return nil // the next refresh tries again
}

// tableLayout returns Badger's current tables, sorted by level and then by ID.
func (d *DB) places() []place {
	infos := d.cfg.Badger.Tables()
	shape := make([]place, len(infos))
	for i := range infos {
		shape[i] = place{infos[i].ID, infos[i].Level}
	}
	return shape
}

// pinTables prevents Badger from deleting its current tables until unpin is called. Badger
// truncates a file before deleting it, which would invalidate its mapping.
func (d *DB) pin() (let func()) {
	txn := d.cfg.Badger.NewTransaction(false)
	it := txn.NewIterator(badger.IteratorOptions{})
	return func() {
		it.Close()
		txn.Discard()
	}
}

// installTableSet makes the given pinned tables the current set, and verifies the tables that are
// no longer in it.
func (d *DB) update(shape []place, let func()) error {
	next, tables := &set{users: 1, let: let}, make(map[uint64]*handle, len(shape))
	for _, p := range shape {
		h := tables[p.id]
		if h != nil {
			continue // listed twice because it was moving between levels
		}
		if h = d.tables[p.id]; h == nil {
			path := table.NewFilename(p.id, d.cfg.Dir)
			if err := unload(path); err != nil {
				d.cfg.Logger.Debug("failed to release the mapped pages of a table", "error", err)
			}
			var err error
			if h, err = openTable(path); err != nil {
				d.drop(next, tables)
				return d.refused(err)
			}
		}
		tables[p.id] = h
		next.since = max(next.since, h.t.MaxVersion())
		for len(next.levels) <= p.level {
			next.levels = append(next.levels, nil)
		}
		next.levels[p.level] = append(next.levels[p.level], h)
	}
	for _, tables := range next.levels[min(1, len(next.levels)):] {
		slices.SortFunc(tables, func(a, b *handle) int { return y.CompareKeys(a.t.Smallest(), b.t.Smallest()) })
	}
	next.hold = d.holdFor(next.since)
	first := d.shape == nil
	gone := d.exchange(next, tables, shape)
	defer d.release(gone)
	if first { // the initial tables were not pinned, so any that were compacted are already truncated
		return nil
	}
	return d.verify(gone, func(id uint64) bool { return tables[id] == nil })
}

// discardTableSet closes the new handles of a partially built set and unpins its tables.
func (d *DB) drop(s *set, tables map[uint64]*handle) {
	for id, h := range tables {
		if d.tables[id] == nil {
			_ = h.close() // nothing was written
		}
	}
	s.let()
}

// verifyCompacted verifies the tables in s for which compacted returns true.
func (d *DB) verify(s *set, compacted func(id uint64) bool) error {
	for _, tables := range s.levels {
		for _, h := range tables {
			if !compacted(h.t.ID()) {
				continue
			}
			if err := h.verify(); err != nil {
				return d.found(fmt.Errorf("kv: a corrupt table has already been compacted: %w", err))
			}
		}
	}
	return nil
}

// handleOpenError records a missing or corrupt table as corruption, and returns other errors
// unchanged.
func (d *DB) refused(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = kind.Wrap(kind.Damaged, err, "kv: a table is missing")
	}
	if isDamage(err) {
		return d.found(err)
	}
	return err
}

// swapTableSet makes next the current set and returns the previous one, which the caller must
// release.
func (d *DB) exchange(next *set, tables map[uint64]*handle, shape []place) *set {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range tables {
		h.sets++
	}
	if next.hold != nil {
		next.hold.uses++
	}
	before := d.current
	d.current, d.tables, d.shape = next, tables, shape
	return before
}

// acquireTableSet returns the current table set. The caller must call releaseTableSet when done.
func (d *DB) acquire() *set {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.current.users++
	return d.current
}

func (d *DB) release(s *set) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.users--; s.users > 0 {
		return
	}
	for _, tables := range s.levels {
		for _, h := range tables {
			if h.sets--; h.sets == 0 {
				_ = h.close() // nothing was written
			}
		}
	}
	if s.hold != nil {
		if s.hold.uses--; s.hold.uses == 0 {
			s.hold.txn.Discard()
		}
	}
	if s.let != nil {
		s.let()
	}
}

// Close closes Badger and verifies any tables compacted since the last refresh. No transaction may
// be open.
func (d *DB) Close() error {
	d.closing.Do(func() { d.closeErr = d.close() })
	return d.closeErr
}

func (d *DB) close() error {
	if d.cfg.Compactions != nil {
		d.cfg.Compactions.closing.Store(true)
	}
	close(d.stop)
	<-d.stopped
	d.endHolds()
	d.prepareLastFlush()
	err := d.cfg.Badger.Close()
	d.ballast.Close()
	last := d.exchange(&set{users: 1}, nil, nil)
	defer d.release(last)
	if d.Damage() != nil {
		return err
	}
	_ = d.balance() // corruption is reported to the next Open through the marker
	left, merr := d.manifest()
	if merr != nil {
		return errors.Join(err, merr)
	}
	// corruption is reported to the next Open through the marker
	_ = d.verify(last, func(id uint64) bool { _, ok := left[id]; return !ok })
	return err
}

// manifestTables returns the tables listed in Badger's manifest.
func (d *DB) manifest() (map[uint64]badger.TableManifest, error) {
	f, err := os.Open(filepath.Join(d.cfg.Dir, badger.ManifestFilename))
	if err != nil {
		return nil, fmt.Errorf("kv: %w", err)
	}
	defer f.Close()
	opt := d.cfg.Badger.Opts()
	m, _, err := badger.ReplayManifestFile(f, opt.ExternalMagicVersion, opt)
	if err != nil {
		return nil, fmt.Errorf("kv: read %s: %w", f.Name(), err)
	}
	return m.Tables, nil
}
