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

	"holdfast/internal/kind"
	"holdfast/internal/wait"
)

// refreshInterval is how often DB checks whether its table handles need updating.
const refreshInterval = 250 * time.Millisecond

// dirQuietPeriod is how long DB keeps refreshing its handles after the directory last changed.
const dirQuietPeriod = 2 * time.Second

// errorLogInterval is the minimum interval between log messages about failed refreshes.
const errorLogInterval = time.Minute

// CorruptionMarkerName is the name of the file whose presence in a database directory marks the
// database as corrupt.
const CorruptionMarkerName = "DAMAGED"

// Config configures a DB.
type Config struct {
	// Badger is the open database. It must not use its value log, compression or encryption.
	Badger *badger.DB
	// Dir is Badger's directory.
	Dir string
	// OnCorruption, if set, is called once, on a separate goroutine, when corruption is detected.
	OnCorruption func(error)
	// CheckSpace, if set, is called before each commit. It returns an error if the file system is
	// too full for writes.
	CheckSpace func() error
	// OnNoSpace, if set, is called when a commit fails because the ballast cannot be allocated.
	OnNoSpace func(error)
	// SpareSpace, if set, returns the number of bytes that a compaction may write. It also reports
	// whether space is so low that compactions should be run to drop deleted data. It requires the
	// Compactions field to be set.
	SpareSpace func() (bytes int64, short bool)
	// Compactions, if set, must be the logger that Badger was opened with.
	Compactions *Compactions
	// Tables, if set, holds the tables that OpenTables opened before Badger was started. DB takes
	// ownership of them and closes them, even if New fails.
	Tables *Tables
	// Logger receives messages for operators. By default, nothing is logged.
	Logger *slog.Logger
}

// DB wraps a Badger database and detects corruption in its tables. It is safe for concurrent use.
type DB struct {
	cfg        Config
	corruption atomic.Pointer[error]

	refreshing sync.Mutex
	mu         sync.Mutex
	tables     map[uint64]*tableHandle // handles of the current table set, keyed by table ID
	current    *tableSet
	layout     []tableLevel   // levels of the current tables, as reported by Badger
	holds      []*versionHold // version holds available to future table sets; guarded by refreshing
	gaps       gapCache

	ballast    *Ballast
	committing chan struct{} // semaphore that serializes commits; used only with a ballast
	written    atomic.Bool   // whether anything was written since the last garbage estimate
	lowSpace   chan struct{} // wakes reclaimLoop

	manifestLog               manifestReader // counts the tables created by compactions
	lastRefresh, lastErrorLog time.Time      // used only by run
	dirModTime                time.Time      // last observed modification time of the directory
	dirChangedAt              time.Time      // when dirModTime was first observed
	stop, stopped             chan struct{}
	closing                   sync.Once
	closeErr                  error
}

// tableLevel identifies a table and its level.
type tableLevel struct {
	id    uint64
	level int
}

// New creates a DB and opens handles on Badger's tables. Closing the DB also closes Badger.
func New(cfg Config) (*DB, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	d := &DB{cfg: cfg, stop: make(chan struct{}), stopped: make(chan struct{}), manifestLog: newManifestReader(cfg.Dir)}
	d.current, d.tables = initialTableSet(cfg.Tables)
	d.lowSpace, d.committing = make(chan struct{}, 1), make(chan struct{}, 1)
	d.written.Store(true)
	if cfg.Compactions != nil {
		d.ballast = cfg.Compactions.ballast
		cfg.Compactions.db.Store(d)
	}
	d.addVersionHold()
	// Open the handles right away. If Badger compacts a table before it has a handle, the table is
	// never verified.
	if err := errors.Join(d.refresh(), d.checkCompactionOutputs()); err != nil {
		d.releaseVersionHolds()
		d.releaseTableSet(d.swapTableSet(&tableSet{refs: 1}, nil, nil))
		return nil, err
	}
	d.redirectNewestLog()
	d.ballast.refill()
	go d.run()
	return d, nil
}

func (d *DB) run() {
	defer close(d.stopped)
	var logs sync.WaitGroup
	logs.Go(d.redirectLogsLoop)
	logs.Go(d.reclaimLoop)
	defer logs.Wait()
	for limited := false; ; {
		select {
		case <-time.After(wait.NextTick(refreshInterval)):
		case <-d.stop:
			return
		}
		d.ballast.refill()
		limited = d.logLimitChange(limited)
		if d.CorruptionErr() == nil {
			d.refreshIfChanged()
			d.triggerReclaim()
		}
	}
}

// refreshIfChanged refreshes the table handles if the tables may have changed. A failure, typically
// caused by a lack of file descriptors or memory mappings, is logged, and the refresh is retried on
// the next tick. Until then, newer tables are not verified.
func (d *DB) refreshIfChanged() {
	d.refreshing.Lock()
	d.addVersionHold()
	d.refreshing.Unlock()
	now := time.Now()
	if !d.dirChangedRecently(now) {
		return
	}
	err := errors.Join(d.refresh(), d.checkCompactionOutputs())
	if err == nil {
		d.lastRefresh = now
		return
	}
	if d.CorruptionErr() == nil && now.Sub(d.lastErrorLog) >= errorLogInterval {
		d.lastErrorLog = now
		d.cfg.Logger.Error("cannot refresh the metadata tables; check the file system, the open file limit and vm.max_map_count", "dir", d.cfg.Dir, "error", err)
	}
}

// dirChangedRecently reports whether the directory has changed since shortly before the last
// refresh. This check is much cheaper than listing the tables.
//
// The check cannot miss a new table. Badger registers a table shortly after creating its file. It
// then deletes a memtable log or the compacted tables, which changes the directory again.
func (d *DB) dirChangedRecently(now time.Time) bool {
	info, err := os.Stat(d.cfg.Dir)
	if err != nil {
		return true
	}
	if at := info.ModTime(); !at.Equal(d.dirModTime) { // any difference counts, because the clock may have been set back
		d.dirModTime, d.dirChangedAt = at, now
	}
	return d.lastRefresh.Sub(d.dirChangedAt) <= dirQuietPeriod
}

// Badger returns the underlying database. Reads through it bypass verification.
func (d *DB) Badger() *badger.DB { return d.cfg.Badger }

// CorruptionErr returns the first corruption error detected, or nil if there has been none.
func (d *DB) CorruptionErr() error {
	if err := d.corruption.Load(); err != nil {
		return *err
	}
	return nil
}

// MarkCorrupt writes the corruption marker to dir, so that the drive creates a new database when it
// is next opened.
func MarkCorrupt(dir string, cause error) error {
	return os.WriteFile(filepath.Join(dir, CorruptionMarkerName), []byte(cause.Error()+"\n"), 0o600)
}

// ReportCorruption disables the database as if a read had detected corruption. It is for corruption
// that was detected outside of DB.
func (d *DB) ReportCorruption(err error) { _ = d.recordCorruption(err) }

// recordCorruption records err, writes the marker and calls OnCorruption, unless corruption was
// already recorded. It returns the first recorded error.
func (d *DB) recordCorruption(err error) error {
	if !d.corruption.CompareAndSwap(nil, &err) {
		return d.CorruptionErr()
	}
	// The error can be ignored. Without the marker, either the corrupt table is detected again or
	// this process rebuilds the replicas.
	_ = MarkCorrupt(d.cfg.Dir, err)
	if d.cfg.OnCorruption != nil {
		go d.cfg.OnCorruption(err)
	}
	return err
}

// maxRefreshAttempts is the maximum number of times that a refresh tries to get a consistent list
// of the tables.
const maxRefreshAttempts = 5

// refresh updates the handles to match Badger's current tables. It also verifies the tables that
// compactions have removed since the last refresh.
func (d *DB) refresh() error {
	d.refreshing.Lock()
	defer d.refreshing.Unlock()
	layout := d.tableLayout()
	if slices.Equal(layout, d.layout) {
		return nil
	}
	for range maxRefreshAttempts {
		unpin := d.pinTables()
		again := d.tableLayout()
		if slices.Equal(layout, again) {
			return d.installTableSet(layout, unpin)
		}
		unpin()
		layout = again
	}
	return nil // the next refresh tries again
}

// tableLayout returns Badger's current tables, sorted by level and then by ID.
func (d *DB) tableLayout() []tableLevel {
	infos := d.cfg.Badger.Tables()
	shape := make([]tableLevel, len(infos))
	for i := range infos {
		shape[i] = tableLevel{infos[i].ID, infos[i].Level}
	}
	return shape
}

// pinTables prevents Badger from deleting its current tables until unpin is called. This is needed
// because Badger truncates a file before deleting it, which would invalidate the file's memory
// mapping.
func (d *DB) pinTables() (unpin func()) {
	txn := d.cfg.Badger.NewTransaction(false)
	it := txn.NewIterator(badger.IteratorOptions{})
	return func() {
		it.Close()
		txn.Discard()
	}
}

// installTableSet replaces the current table set with the tables in layout, which must be pinned.
// It then verifies the old tables that are not in the new set.
func (d *DB) installTableSet(layout []tableLevel, unpin func()) error {
	next, tables := &tableSet{refs: 1, unpin: unpin}, make(map[uint64]*tableHandle, len(layout))
	for _, p := range layout {
		h := tables[p.id]
		if h != nil {
			continue // the table is listed twice because it was moving between levels
		}
		if h = d.tables[p.id]; h == nil {
			path := table.NewFilename(p.id, d.cfg.Dir)
			if err := releasePages(path); err != nil {
				d.cfg.Logger.Debug("cannot release the mapped pages of a table", "error", err)
			}
			var err error
			if h, err = openTable(path); err != nil {
				d.discardTableSet(next, tables)
				return d.handleOpenError(err)
			}
		}
		tables[p.id] = h
		next.maxVersion = max(next.maxVersion, h.t.MaxVersion())
		for len(next.levels) <= p.level {
			next.levels = append(next.levels, nil)
		}
		next.levels[p.level] = append(next.levels[p.level], h)
	}
	for _, tables := range next.levels[min(1, len(next.levels)):] {
		slices.SortFunc(tables, func(a, b *tableHandle) int { return y.CompareKeys(a.t.Smallest(), b.t.Smallest()) })
	}
	next.hold = d.takeVersionHold(next.maxVersion)
	first := d.layout == nil
	gone := d.swapTableSet(next, tables, layout)
	defer d.releaseTableSet(gone)
	// The initial tables were not pinned. If any were compacted, Badger has already truncated them,
	// and they cannot be verified.
	if first {
		return nil
	}
	return d.verifyCompacted(gone, func(id uint64) bool { return tables[id] == nil })
}

// discardTableSet cleans up a partially built table set. It closes the newly opened handles and
// unpins the tables.
func (d *DB) discardTableSet(s *tableSet, tables map[uint64]*tableHandle) {
	for id, h := range tables {
		if d.tables[id] == nil {
			_ = h.close() // the mapping is only read, so the error does not matter
		}
	}
	s.unpin()
}

// verifyCompacted verifies each table in s for which wasCompacted returns true.
func (d *DB) verifyCompacted(s *tableSet, wasCompacted func(id uint64) bool) error {
	for _, tables := range s.levels {
		for _, h := range tables {
			if !wasCompacted(h.t.ID()) {
				continue
			}
			if err := h.verify(); err != nil {
				return d.recordCorruption(fmt.Errorf("kv: compaction input table is corrupt: %w", err))
			}
		}
	}
	return nil
}

// handleOpenError handles an error from opening a table. If the table is missing or corrupt, it
// marks the database as corrupt. Other errors are returned unchanged.
func (d *DB) handleOpenError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = kind.Wrap(kind.Corrupt, err, "kv: a table is missing")
	}
	if isCorruption(err) {
		return d.recordCorruption(err)
	}
	return err
}

// swapTableSet makes next the current set and returns the previous one, which the caller must
// release.
func (d *DB) swapTableSet(next *tableSet, tables map[uint64]*tableHandle, layout []tableLevel) *tableSet {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range tables {
		h.sets++
	}
	if next.hold != nil {
		next.hold.refs++
	}
	before := d.current
	d.current, d.tables, d.layout = next, tables, layout
	return before
}

// acquireTableSet returns the current table set. The caller must call releaseTableSet when done.
func (d *DB) acquireTableSet() *tableSet {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.current.refs++
	return d.current
}

func (d *DB) releaseTableSet(s *tableSet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.refs--; s.refs > 0 {
		return
	}
	for _, tables := range s.levels {
		for _, h := range tables {
			if h.sets--; h.sets == 0 {
				_ = h.close() // the mapping is only read, so the error does not matter
			}
		}
	}
	if s.hold != nil {
		if s.hold.refs--; s.hold.refs == 0 {
			s.hold.txn.Discard()
		}
	}
	if s.unpin != nil {
		s.unpin()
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
	d.releaseVersionHolds()
	d.prepareLastFlush()
	err := d.cfg.Badger.Close()
	d.ballast.Close()
	last := d.swapTableSet(&tableSet{refs: 1}, nil, nil)
	defer d.releaseTableSet(last)
	if d.CorruptionErr() != nil {
		return err
	}
	_ = d.checkCompactionOutputs() // any corruption is recorded in the marker file for the next Open
	left, merr := d.manifestTables()
	if merr != nil {
		return errors.Join(err, merr)
	}
	// Any corruption is recorded in the marker file for the next Open.
	_ = d.verifyCompacted(last, func(id uint64) bool { _, ok := left[id]; return !ok })
	return err
}

// manifestTables returns the tables listed in Badger's manifest.
func (d *DB) manifestTables() (map[uint64]badger.TableManifest, error) {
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
