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

// Compactions is a Badger logger that delays compactions while space is short, and counts the
// tables that they should have written.
//
// Badger 4.9.6 ignores the error when it fails to write a table, for example for lack of inodes or
// file descriptors, or after a failed fsync. It continues without that table and deletes the input
// tables. The loss is detectable because Badger logs every table before writing it, and its
// manifest lists the tables actually written.
//
// TestLibrariesAreAsReliedOn fails if a Badger update changes these log messages.
type Compactions struct {
	badger.Logger // receives all log messages
	room          func(tableBytes int64) error
	ballast       *Ballast
	db            atomic.Pointer[DB] // nil while Badger is opening
	beforeMerge   func()             // called by Flatten before each compaction
	flushes       atomic.Uint64      // number of memtables queued for flushing
	closing       atomic.Bool        // disables checkSpace, which could otherwise block Badger's Close
	rotated       chan struct{}      // signaled when Badger is about to start a new memtable

	mu      sync.Mutex
	making  map[int]int // tables written by running compactions, by worker
	made    int         // tables written by successful compactions
	lastEnd time.Time   // when the last compaction ended
}

// Format strings of Badger's log messages. In compaction messages, the first argument is the worker
// number.
const (
	saysTable  = "[%d] LOG Compact. Added %d keys. Skipped %d keys. Iteration took: %v"
	saysDone   = "[Compactor: %d] Compaction for level: %d DONE"
	saysFailed = "[Compactor: %d] LOG Compact FAILED with error: %+v: %+v"
	// logFormatFlush is logged before the next memtable's log is opened. If opening it fails, the
	// next commit crashes the process.
	saysFull = "Flushing memtable, mt.size=%d size of flushChan: %d\n"
)

// logFormatMerge is logged by Flatten before each compaction.
const logsMerge = "Attempting to compact with %+v\n"

// NewCompactions returns a logger for one Badger instance that forwards all messages to logger.
// checkSpace must return an error if a table of the given size cannot be written now. The ballast
// may be nil, and is closed by DB.
func NewCompactions(to badger.Logger, room func(tableBytes int64) error, ballast *Ballast) *Compactions {
	return &Compactions{Logger: to, room: room, ballast: ballast, rotated: make(chan struct{}, 1), making: map[int]int{}}
}

// spacePollInterval is how often a delayed compaction checks the free space.
const roomPoll = 100 * time.Millisecond

// waitForResources blocks until disk space and a file descriptor are available for a table with the
// given number of keys. Writing it without space would kill the process (see diskspace.go).
func (c *Compactions) await(keys uint64) {
	awaitFile()
	// The table size is unknown until Badger has opened. The wait needs a deadline, because a
	// failing Open waits for this compaction.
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

// waitForFileDescriptor blocks until the process can open a file, for at most a few seconds.
func awaitFile() {
	_ = vfs.Patiently(func() error { // Badger reports the error if it persists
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
	if format == saysFailed { // a failed compaction changes nothing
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

// releaseDelay is how long after a compaction its input may still count as used space.
const releaseDelay = 3 * time.Second

// Active reports whether a compaction occupies space for both its input and its output.
func (c *Compactions) Active() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.making) > 0 || time.Since(c.lastEnd) < releaseDelay
}

// tableCounts returns the number of tables that finished compactions should have written, and the
// number that running compactions have started.
func (c *Compactions) count() (made, making int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.making {
		making += n
	}
	return c.made, making
}

// manifestReader incrementally reads Badger's manifest, to which each compaction appends the tables
// that it created and deleted.
type manifest struct {
	path string
	file fs.FileInfo // the file that offset refers to
	at   int64
	made int // number of tables created by compactions
}

const (
	manifestHead = 8 // magic number and versions
	changeHead   = 8 // length and checksum of a change set
)

// readNewRecords reads the records appended since the last call. It reports whether the manifest
// was rewritten, which discards the compaction history.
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
			break // the record is still being written
		}
		m.made += compacted(changes)
		b, m.at = b[end:], m.at+int64(end)
	}
	return anew, nil
}

// countCompactionOutputs returns the number of tables that a change set creates. It returns 0 if
// the set deletes no tables, because it is then a memtable flush.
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

// checkCompactionOutputs reports corruption if a table that a compaction should have written is
// missing from the manifest.
func (d *DB) balance() error {
	c := d.cfg.Compactions
	if c == nil {
		return nil
	}
	made, making := c.count() // read the counts first, so that every finished compaction is in the manifest
	anew, err := d.history.follow()
	if err != nil {
		return fmt.Errorf("kv: read %s: %w", d.history.path, err)
	}
	if anew {
		// Assume that all earlier compactions were complete. This baseline is only valid if no
		// compaction ran in the meantime.
		d.history.made = made
		if after, still := c.count(); making > 0 || still > 0 || after != made {
			d.history.file = nil // retry on the next call
		}
		return nil
	}
	if there := d.history.made; there < made {
		return d.found(kind.New(kind.Damaged, "kv: compactions in %s should have written %d tables, but the manifest lists %d", d.cfg.Dir, made, there))
	}
	return nil
}

func manifestOf(dir string) manifest {
	return manifest{path: filepath.Join(dir, badger.ManifestFilename)}
}
