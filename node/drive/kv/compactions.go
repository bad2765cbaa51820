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

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
)

// Compactions is a Badger logger that observes compactions through their log messages. It delays
// them while space is short, and counts the tables that they should have written.
//
// Badger 4.9.6 ignores the error when it fails to write a table, for example for lack of inodes or
// file descriptors, or after a failed fsync. It continues without that table and deletes the input
// tables. The loss is detectable because Badger logs every table before writing it, whereas its
// manifest lists only the tables actually written.
//
// TestDependencyAssumptionsHold fails if a Badger update changes these log messages.
type Compactions struct {
	badger.Logger // receives all log messages
	checkSpace    func(tableBytes int64) error
	ballast       *Ballast
	db            atomic.Pointer[DB] // nil while Badger is opening
	beforeMerge   func()             // called before each compaction that Badger's Flatten runs
	flushes       atomic.Uint64      // number of memtables queued for flushing
	closing       atomic.Bool        // disables checkSpace, which could otherwise block Badger's Close
	rotated       chan struct{}      // signaled when Badger is about to start a new memtable

	mu         sync.Mutex
	inProgress map[int]int // number of tables written by running compactions, keyed by worker
	completed  int         // number of tables written by successful compactions
	lastEnd    time.Time   // when the last compaction ended
}

// Format strings of Badger's log messages. In compaction messages, the first argument is the worker
// number.
const (
	logFormatTable  = "[%d] LOG Compact. Added %d keys. Skipped %d keys. Iteration took: %v"
	logFormatDone   = "[Compactor: %d] Compaction for level: %d DONE"
	logFormatFailed = "[Compactor: %d] LOG Compact FAILED with error: %+v: %+v"
	// logFormatFlush is the message that Badger logs just before it opens the next memtable's log
	// file. If the file cannot be opened, the next commit crashes the process.
	logFormatFlush = "Flushing memtable, mt.size=%d size of flushChan: %d\n"
)

// logFormatMerge is the message that Badger's Flatten method logs before each compaction.
const logFormatMerge = "Attempting to compact with %+v\n"

// NewCompactions returns a Compactions for one Badger instance. It forwards all messages to logger.
// The checkSpace function must return an error if there is currently no space for a table of the
// given size. The ballast is optional, and is closed when the DB is closed.
func NewCompactions(logger badger.Logger, checkSpace func(tableBytes int64) error, ballast *Ballast) *Compactions {
	return &Compactions{Logger: logger, checkSpace: checkSpace, ballast: ballast, rotated: make(chan struct{}, 1), inProgress: map[int]int{}}
}

// spacePollInterval is how often a delayed compaction checks the free space.
const spacePollInterval = 100 * time.Millisecond

// waitForResources blocks until disk space and a file descriptor are available for a table with the
// given number of keys. Writing a table without enough space would kill the process (see
// diskspace.go).
func (c *Compactions) waitForResources(keyCount uint64) {
	waitForFileDescriptor()
	// Wait for Badger to finish opening, because the table size is unknown until then. Use a
	// deadline to avoid a deadlock: if Badger's Open fails, it waits for this compaction to finish.
	for deadline := time.Now().Add(loanTimeout); c.ballast != nil && c.db.Load() == nil && time.Now().Before(deadline); {
		time.Sleep(loanPollInterval)
	}
	for {
		switch err := c.claimSpace(keyCount); {
		case err == nil:
			return
		case errors.Is(err, errOnLoan):
			time.Sleep(loanPollInterval)
		case c.ballast.BlockedErr() != nil:
			time.Sleep(probeInterval)
			waitForFileDescriptor()
		default:
			time.Sleep(spacePollInterval)
			waitForFileDescriptor()
		}
	}
}

func (c *Compactions) claimSpace(keyCount uint64) error {
	var n int64
	if d := c.db.Load(); d != nil {
		n = d.maxTableBytes(keyCount)
	}
	if !c.closing.Load() {
		if err := c.checkSpace(n); err != nil {
			return err
		}
	}
	return c.ballast.lendToCompaction(n)
}

// waitForFileDescriptor blocks until the process can open a file. It gives up after a few seconds.
func waitForFileDescriptor() {
	_ = vfs.RetryOpen(func() error { // Badger reports the error if it persists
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
	case logFormatTable:
		c.ballast.updateLoan()
		worker, _ := args[0].(int)
		if keys, _ := args[1].(uint64); keys > 0 {
			c.mu.Lock()
			c.inProgress[worker]++
			c.mu.Unlock()
			c.waitForResources(keys) // Badger writes the table when this returns
		}
	case logFormatDone:
		c.recordEnd(args, true)
	case logFormatFlush:
		c.flushes.Add(1)
		waitForFileDescriptor()
		wait.Signal(c.rotated)
	}
	c.Logger.Debugf(format, args...)
}

// Infof implements badger.Logger.
func (c *Compactions) Infof(format string, args ...any) {
	if format == logFormatMerge && c.beforeMerge != nil {
		c.beforeMerge()
	}
	c.Logger.Infof(format, args...)
}

// Warningf implements badger.Logger.
func (c *Compactions) Warningf(format string, args ...any) {
	if format == logFormatFailed { // a failed compaction leaves the tables unchanged
		c.recordEnd(args, false)
	}
	c.Logger.Warningf(format, args...)
}

func (c *Compactions) recordEnd(args []any, succeeded bool) {
	worker, _ := args[0].(int)
	c.mu.Lock()
	defer c.mu.Unlock()
	if succeeded {
		c.completed += c.inProgress[worker]
	}
	delete(c.inProgress, worker)
	c.lastEnd = time.Now()
}

// releaseDelay is how long the file system may take to free the space of a compaction's input
// tables after the compaction ends.
const releaseDelay = 3 * time.Second

// Active reports whether a compaction is running or has just ended. In that case, both its input
// and its output may occupy disk space.
func (c *Compactions) Active() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.inProgress) > 0 || time.Since(c.lastEnd) < releaseDelay
}

// tableCounts returns the number of tables that finished compactions should have written, and the
// number of tables that running compactions have started to write.
func (c *Compactions) tableCounts() (completed, inProgress int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.inProgress {
		inProgress += n
	}
	return c.completed, inProgress
}

// manifestReader reads Badger's manifest incrementally. Each compaction appends a record to the
// manifest that lists the tables it created and deleted.
type manifestReader struct {
	path    string
	file    fs.FileInfo // the file that offset refers to
	offset  int64
	created int // number of tables created by compactions
}

const (
	manifestHeaderLen = 8 // magic number and versions
	changeHeaderLen   = 8 // length and checksum of a change set
)

// readNewRecords reads the records appended since the last call. It reports whether Badger has
// rewritten the manifest, which discards the records of earlier compactions.
func (m *manifestReader) readNewRecords() (rewritten bool, err error) {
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
		rewritten, m.offset = true, manifestHeaderLen
	}
	m.file = info
	b := make([]byte, max(0, info.Size()-m.offset))
	n, err := f.ReadAt(b, m.offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	for b = b[:n]; len(b) >= changeHeaderLen; {
		changes, _, end := nextRecord(b)
		if changes == nil {
			break // the record is still being written
		}
		m.created += countCompactionOutputs(changes)
		b, m.offset = b[end:], m.offset+int64(end)
	}
	return rewritten, nil
}

// countCompactionOutputs returns the number of tables that a change set creates. It returns 0 for a
// change set that deletes no tables, because that is a memtable flush and not a compaction.
func countCompactionOutputs(changes *pb.ManifestChangeSet) (created int) {
	deleted := false
	for _, c := range changes.GetChanges() {
		if c.GetOp() == pb.ManifestChange_DELETE {
			deleted = true
		} else {
			created++
		}
	}
	if !deleted {
		return 0
	}
	return created
}

// checkCompactionOutputs reports corruption if a table that a compaction should have written is
// missing from the manifest.
func (d *DB) checkCompactionOutputs() error {
	c := d.cfg.Compactions
	if c == nil {
		return nil
	}
	made, making := c.tableCounts() // read the counts first, so that every finished compaction is in the manifest
	rewritten, err := d.manifestLog.readNewRecords()
	if err != nil {
		return fmt.Errorf("kv: read %s: %w", d.manifestLog.path, err)
	}
	if rewritten {
		// The records of earlier compactions were discarded, so assume that those compactions wrote
		// all of their tables. This baseline is valid only if no compaction ran while the manifest
		// was being read.
		d.manifestLog.created = made
		if after, still := c.tableCounts(); making > 0 || still > 0 || after != made {
			d.manifestLog.file = nil // retry on the next call
		}
		return nil
	}
	if found := d.manifestLog.created; found < made {
		return d.recordCorruption(kind.New(kind.Corrupt, "kv: table count mismatch in %s: compactions wrote %d, manifest lists %d", d.cfg.Dir, made, found))
	}
	return nil
}

func newManifestReader(dir string) manifestReader {
	return manifestReader{path: filepath.Join(dir, badger.ManifestFilename)}
}
