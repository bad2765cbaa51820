package kv

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

// Compactions holds compactions back while there is no room, and counts the tables that they should have made. Badger (4.9.6)
// forgets the error of a table that could not be written (no inode or file descriptor left, an fsync that failed): it goes on
// without it, and deletes the tables that were merged into it. It does tell its Logger of every table before it writes it, and
// its manifest of those that came to be.
//
// TestLibrariesAreAsReliedOn in internal/tidy fails when an update of Badger words these messages differently.
type Compactions struct {
	badger.Logger // that everything is passed on to
	room          func(tableBytes int64) error
	ballast       *Ballast
	db            atomic.Pointer[DB] // nil while Badger opens
	beforeMerge   func()             // called by Flatten before each compaction
	flushes       atomic.Uint64      // memtables that were handed to the flusher
	closing       atomic.Bool        // room is ignored, or Badger would not close
	rotated       chan struct{}      // has one when a memtable is about to follow another

	mu      sync.Mutex
	making  map[int]int // tables of compactions that are under way, by their worker
	made    int         // by those that ended
	lastEnd time.Time   // of a compaction
}

// Badger's lines about a compaction: the worker's number comes first.
const (
	saysTable  = "[%d] LOG Compact. Added %d keys. Skipped %d keys. Iteration took: %v"
	saysDone   = "[Compactor: %d] Compaction for level: %d DONE"
	saysFailed = "[Compactor: %d] LOG Compact FAILED with error: %+v: %+v"
	// saysFull is said before the log of the next memtable is opened. If that fails, the next commit ends the process.
	saysFull = "Flushing memtable, mt.size=%d size of flushChan: %d\n"
)

// logsMerge is the line that Flatten logs before each compaction.
const logsMerge = "Attempting to compact with %+v\n"

// NewCompactions returns a Logger for one Badger that forwards to another logger. room returns an
// error if a table of that size must not be written now. The ballast may be nil; DB closes it.
func NewCompactions(to badger.Logger, room func(tableBytes int64) error, ballast *Ballast) *Compactions {
	return &Compactions{Logger: to, room: room, ballast: ballast, rotated: make(chan struct{}, 1), making: map[int]int{}}
}

// roomPoll is how often a compaction that is held back looks for room.
const roomPoll = 100 * time.Millisecond

// await returns when a table with that many keys has its space and a file descriptor. Writing it
// without space would kill the process (see room.go).
func (c *Compactions) await(keys uint64) {
	awaitFile()
	// The size of the table is unknown until Badger has opened. If it fails to, it waits for this.
	for deadline := time.Now().Add(loanTimeout); c.ballast != nil && c.db.Load() == nil && time.Now().Before(deadline); {
		time.Sleep(loanPoll)
	}
	for {
		switch err := c.claim(keys); {
		case err == nil:
			return
		case errors.Is(err, errOnLoan):
			time.Sleep(loanPoll)
		case c.ballast.Blocked() != nil:
			time.Sleep(probeEvery)
			awaitFile()
		default:
			time.Sleep(roomPoll)
			awaitFile()
		}
	}
}

func (c *Compactions) claim(keys uint64) error {
	var n int64
	if d := c.db.Load(); d != nil {
		n = d.tableBytes(keys)
	}
	if !c.closing.Load() {
		if err := c.room(n); err != nil {
			return err
		}
	}
	return c.ballast.lendToCompaction(n)
}

// awaitFile returns when the process can open a file, or after some seconds.
func awaitFile() {
	_ = vfs.Patiently(func() error { // what fails still is Badger's to tell
		f, err := os.Open(os.DevNull)
		if err != nil {
			return err
		}
		return f.Close()
	})
}

// Debugf implements badger.Logger.
func (c *Compactions) Debugf(format string, args ...any) {
	switch format {
	case saysTable:
		c.ballast.checkLoan()
		worker, _ := args[0].(int)
		if keys, _ := args[1].(uint64); keys > 0 {
			c.mu.Lock()
			c.making[worker]++
			c.mu.Unlock()
			c.await(keys) // Badger writes the table when this returns
		}
	case saysDone:
		c.ended(args, true)
	case saysFull:
		c.flushes.Add(1)
		awaitFile()
		beat.Poke(c.rotated)
	}
	c.Logger.Debugf(format, args...)
}

// Infof implements badger.Logger.
func (c *Compactions) Infof(format string, args ...any) {
	if format == logsMerge && c.beforeMerge != nil {
		c.beforeMerge()
	}
	c.Logger.Infof(format, args...)
}

// Warningf implements badger.Logger.
func (c *Compactions) Warningf(format string, args ...any) {
	if format == saysFailed { // and changed nothing
		c.ended(args, false)
	}
	c.Logger.Warningf(format, args...)
}

func (c *Compactions) ended(args []any, well bool) {
	worker, _ := args[0].(int)
	c.mu.Lock()
	defer c.mu.Unlock()
	if well {
		c.made += c.making[worker]
	}
	delete(c.making, worker)
	c.lastEnd = time.Now()
}

// releaseDelay is the time after a compaction in which its input may still count as used space.
const releaseDelay = 3 * time.Second

// Active reports whether a compaction occupies space for both its input and its output.
func (c *Compactions) Active() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.making) > 0 || time.Since(c.lastEnd) < releaseDelay
}

// count is how many tables should be there of compactions that ended, and how many others are making.
func (c *Compactions) count() (made, making int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.making {
		making += n
	}
	return c.made, making
}

// manifest follows Badger's manifest, to which each compaction adds what it made and what it deleted.
type manifest struct {
	path string
	file fs.FileInfo // that offset is in
	at   int64
	made int // tables of compactions
}

const (
	manifestHead = 8 // magic and versions
	changeHead   = 8 // length and checksum of a set of changes
)

// follow reads on. It reports whether the manifest was written anew: then it does not tell what became of what.
func (m *manifest) follow() (anew bool, err error) {
	f, err := os.Open(m.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	if m.file == nil || !os.SameFile(m.file, info) {
		anew, m.at = true, manifestHead
	}
	m.file = info
	b := make([]byte, max(0, info.Size()-m.at))
	n, err := f.ReadAt(b, m.at)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	for b = b[:n]; len(b) >= changeHead; {
		changes, _, end := nextRecord(b)
		if changes == nil {
			break // it is being written
		}
		m.made += compacted(changes)
		b, m.at = b[end:], m.at+int64(end)
	}
	return anew, nil
}

// compacted counts the tables that a compaction made; what makes tables and deletes none is a memtable that was written.
func compacted(changes *pb.ManifestChangeSet) (made int) {
	deleted := false
	for _, c := range changes.GetChanges() {
		if c.GetOp() == pb.ManifestChange_DELETE {
			deleted = true
		} else {
			made++
		}
	}
	if !deleted {
		return 0
	}
	return made
}

// balance finds out whether a table is missing that a compaction was to make.
func (d *DB) balance() error {
	c := d.cfg.Compactions
	if c == nil {
		return nil
	}
	made, making := c.count() // first: those that ended are in the manifest
	anew, err := d.history.follow()
	if err != nil {
		return fmt.Errorf("kv: read %s: %w", d.history.path, err)
	}
	if anew {
		// What was written before is counted as it should be. That holds if no compaction was under way meanwhile.
		d.history.made = made
		if after, still := c.count(); making > 0 || still > 0 || after != made {
			d.history.file = nil // another time
		}
		return nil
	}
	if there := d.history.made; there < made {
		return d.found(kind.New(kind.Damaged, "kv: compactions in %s were to make %d tables, and %d are there", d.cfg.Dir, made, there))
	}
	return nil
}

func manifestOf(dir string) manifest {
	return manifest{path: filepath.Join(dir, badger.ManifestFilename)}
}
