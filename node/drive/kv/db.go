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

// refreshEvery is how often the handles are brought up to date, at least.
const refreshEvery = 250 * time.Millisecond

// settleAfter is for how long after a change of the directory the tables are looked at at every refresh.
const settleAfter = 2 * time.Second

// tellEvery is how often it is told that this does not succeed.
const tellEvery = time.Minute

// Mark is the name of the file in Badger's directory that says that what is there must not be used.
const Mark = "DAMAGED"

// Config says which Badger is looked at.
type Config struct {
	// Badger is open, keeps no value in its value log, compresses and encrypts nothing.
	Badger *badger.DB
	// Dir is its directory.
	Dir string
	// OnDamage, if set, is told once, on a goroutine of its own.
	OnDamage func(error)
	// Room, if set, says why nothing may be written now, or nil: a file system that is too full. It is asked before each
	// transaction is committed.
	Room func() error
	// OnNoSpace, if set, is called when a commit fails because the ballast cannot hold its space.
	OnNoSpace func(error)
	// Spare, if set, returns how many bytes a compaction may write, and whether space is so short
	// that deleted data should be compacted away. It requires Compactions.
	Spare func() (bytes int64, short bool)
	// Compactions, if set, was given to Badger as its Logger.
	Compactions *Compactions
	// Tables, if set, were opened before Badger was. DB closes them, also if New fails.
	Tables *Tables
	// Logger takes what operators should know; default none.
	Logger *slog.Logger
}

// DB is a Badger that notices when its tables are damaged. Safe for concurrent use.
type DB struct {
	cfg    Config
	damage atomic.Pointer[error]

	refreshing sync.Mutex
	mu         sync.Mutex
	tables     map[uint64]*handle // in current
	current    *set
	shape      []place // of current, as Badger told it
	holds      []*hold // for later sets; under refreshing
	gaps       gaps

	ballast    *Ballast
	committing chan struct{} // holds an element during a commit, if there is a ballast
	written    atomic.Bool   // since the garbage was last estimated
	short      chan struct{} // wakes reclaimLoop

	history       manifest  // what compactions made
	looked, told  time.Time // by run: the last refresh that went well, the last complaint
	touched       time.Time // what the directory says of its last change
	changed       time.Time // when that was seen first
	stop, stopped chan struct{}
	closing       sync.Once
	closeErr      error
}

// place is a table and its level.
type place struct {
	id    uint64
	level int
}

// New takes hold of the tables. Close closes Badger too.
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
	if err := errors.Join(d.refresh(), d.balance()); err != nil { // first: what is merged before was verified by nobody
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

// look refreshes if there may be something new. What fails is tried again at the next tick, and told: the machine refuses
// a file or a mapping, and meanwhile newer tables are not looked after.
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
		d.cfg.Logger.Error("cannot prepare the drive's metadata database; check the file system, and the limits of open files and memory mappings", "dir", d.cfg.Dir, "error", err)
	}
}

// stirred is false while nothing comes or goes in the directory, which is much cheaper to learn than what tables there
// are. A table is taken in a moment after its file was made, and then something else goes: a log, or what was compacted.
func (d *DB) stirred(now time.Time) bool {
	info, err := os.Stat(d.cfg.Dir)
	if err != nil {
		return true
	}
	if at := info.ModTime(); !at.Equal(d.touched) { // which is before the last look where the clock was set back
		d.touched, d.changed = at, now
	}
	return d.looked.Sub(d.changed) <= settleAfter
}

// Badger is the database itself, for what does not read.
func (d *DB) Badger() *badger.DB { return d.cfg.Badger }

// Damage is what was found; nil while the database is whole as far as is known.
func (d *DB) Damage() error {
	if err := d.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// Condemn leaves the mark in a directory that has the next Open of the drive begin a new database.
func Condemn(dir string, why error) error {
	return os.WriteFile(filepath.Join(dir, Mark), []byte(why.Error()+"\n"), 0o600)
}

// Report takes the database out of use for damage that somebody else found, as if it had been met by a read.
func (d *DB) Report(err error) { _ = d.found(err) }

// found makes damage known, and returns what was found first.
func (d *DB) found(err error) error {
	if !d.damage.CompareAndSwap(nil, &err) {
		return d.Damage()
	}
	// Should the mark not come to be, then the table is still bad, or the replicas are rebuilt by this process.
	_ = Condemn(d.cfg.Dir, err)
	if d.cfg.OnDamage != nil {
		go d.cfg.OnDamage(err)
	}
	return err
}

// refreshTries bounds how often the tables may change while they are looked at.
const refreshTries = 5

// refresh brings the handles up to date with what Badger has, and checks what it has no more.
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
	return nil // the next one may be luckier
}

// places are Badger's tables as they are, by level, then ID.
func (d *DB) places() []place {
	infos := d.cfg.Badger.Tables()
	shape := make([]place, len(infos))
	for i := range infos {
		shape[i] = place{infos[i].ID, infos[i].Level}
	}
	return shape
}

// pin keeps Badger from deleting the tables that there are until it is let go: it cuts a file down to nothing first, and
// then the mapping has nothing under it.
func (d *DB) pin() (let func()) {
	txn := d.cfg.Badger.NewTransaction(false)
	it := txn.NewIterator(badger.IteratorOptions{})
	return func() {
		it.Close()
		txn.Discard()
	}
}

// update makes a set of tables that are pinned the current one.
func (d *DB) update(shape []place, let func()) error {
	next, tables := &set{users: 1, let: let}, make(map[uint64]*handle, len(shape))
	for _, p := range shape {
		h := tables[p.id]
		if h != nil {
			continue // it was seen on its way from one level to the other
		}
		if h = d.tables[p.id]; h == nil {
			path := table.NewFilename(p.id, d.cfg.Dir)
			if err := unload(path); err != nil {
				d.cfg.Logger.Debug("a table stays in memory", "error", err)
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
	if first { // nothing was pinned before: of what was compacted in the first moment, the mapping has nothing under it
		return nil
	}
	return d.verify(gone, func(id uint64) bool { return tables[id] == nil })
}

// drop gives up a set that did not come to be.
func (d *DB) drop(s *set, tables map[uint64]*handle) {
	for id, h := range tables {
		if d.tables[id] == nil {
			_ = h.close() // it was only read
		}
	}
	s.let()
}

// verify checks those of a set that were compacted.
func (d *DB) verify(s *set, compacted func(id uint64) bool) error {
	for _, tables := range s.levels {
		for _, h := range tables {
			if !compacted(h.t.ID()) {
				continue
			}
			if err := h.verify(); err != nil {
				return d.found(fmt.Errorf("kv: it was compacted already: %w", err))
			}
		}
	}
	return nil
}

// refused sorts out why a table does not open.
func (d *DB) refused(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = kind.Wrap(kind.Damaged, err, "kv: a table is missing")
	}
	if isDamage(err) {
		return d.found(err)
	}
	return err
}

// exchange makes next the current set, and returns the one before, which is the caller's to release.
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

// acquire takes the current set into use.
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
				_ = h.close() // it was only read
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

// Close closes Badger, and checks what it compacted meanwhile. No transaction may be open.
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
	_ = d.balance() // the mark tells the next Open
	left, merr := d.manifest()
	if merr != nil {
		return errors.Join(err, merr)
	}
	_ = d.verify(last, func(id uint64) bool { _, ok := left[id]; return !ok }) // the mark tells the next Open
	return err
}

// manifest are the tables that Badger has left behind.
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
