package audit

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/wait"
)

// ErrNotWritten is returned if Config.Required is set and a change could not be logged durably.
var ErrNotWritten = errors.New("audit: cannot write log")

var errWriteTimeout = errors.New("disk write timed out")

// Log writes the audit log of a node. It is safe for concurrent use. A nil Log discards all
// entries.
type Log struct {
	cfg    Config
	writer writer // used only by the run goroutine
	// trimDone is closed when the most recent call to trim has finished. Only the goroutine that
	// executes run accesses this field.
	trimDone chan struct{}

	mu      sync.Mutex
	next    *batch
	line    bytes.Buffer // scratch buffer for enqueue
	lost    lossCounts   // lines dropped since the last batch
	timer   *time.Timer
	shipped map[string]bool // targets for which Ship has been called

	wake    chan struct{}
	closed  sync.Once
	quit    chan struct{}
	done    chan struct{}
	failing atomic.Bool // the last write failed
	counts  struct{ written, lost, unsent, dropped atomic.Uint64 }
}

// lossCounts holds the number of lines that could not be written, and how many of those were
// unprotected.
type lossCounts struct{ all, unprotected uint64 }

// batch is a group of lines that are written together.
type batch struct {
	lines  []byte
	count  uint64
	sync   bool // a caller is waiting for the lines to be durable
	done   chan struct{}
	failed bool // valid once done is closed
}

func newBatch(buf []byte) *batch { return &batch{lines: buf[:0], done: make(chan struct{})} }

// Open opens the log for appending. If the files cannot be written and Config.Required is set, Open
// returns an error. If Config.Required is not set, Open succeeds and the log retries later.
func Open(cfg Config) (*Log, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	l := &Log{cfg: cfg, next: newBatch(nil), wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
	l.writer.cfg, l.writer.rotated = &l.cfg, l.startTrim
	if err := l.writer.open(); err != nil {
		if cfg.Required {
			return nil, err
		}
		l.reportFailure(err)
	}
	l.timer = time.AfterFunc(time.Hour, l.signal)
	l.timer.Stop()
	go l.run()
	return l, nil
}

// Close writes the remaining lines, followed by a line that records the clean shutdown.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}
	l.closed.Do(func() { close(l.quit) })
	<-l.done
	return l.writer.close()
}

// Enabled reports whether audit logging is enabled.
func (l *Log) Enabled() bool { return l != nil }

// Counts returns how many lines were written, how many were lost because they could not be written,
// and how many were deleted before they were sent to a target.
func (l *Log) Counts() (written, lost, unsent uint64) {
	if l == nil {
		return 0, 0, 0
	}
	return l.counts.written.Load(), l.counts.lost.Load(), l.counts.unsent.Load()
}

// RejectsChanges reports whether changes must currently be rejected because the log is required but
// cannot be written.
func (l *Log) RejectsChanges() bool { return l != nil && l.cfg.Required && l.failing.Load() }

// RecordRead logs a request that changed nothing. It does not wait for the write.
func (l *Log) RecordRead(e *Entry) {
	if l != nil {
		l.enqueue(e, false)
	}
}

// RecordChange logs a change and waits up to writeTimeout for the line to be written. Once written,
// the line survives a process crash. If the disk hangs, the line is written later or counted as
// lost. If Config.Required is set, RecordChange returns nil only if the line is durable.
func (l *Log) RecordChange(e *Entry) error {
	if l == nil {
		return nil
	}
	b := l.enqueue(e, true)
	if b != nil && (l.cfg.Required || !l.failing.Load()) {
		select {
		case <-b.done:
			if !b.failed {
				return nil
			}
		case <-time.After(writeTimeout):
			l.reportFailure(errWriteTimeout)
		}
	}
	if l.cfg.Required {
		return ErrNotWritten
	}
	return nil
}

// flush writes the buffered lines, waiting at most writeTimeout.
func (l *Log) flush() {
	l.mu.Lock()
	b := l.next
	l.mu.Unlock()
	l.signal()
	select {
	case <-b.done:
	case <-l.done:
	case <-time.After(writeTimeout):
	}
}

// enqueue adds a line to the next batch and returns that batch. It returns nil if the line was
// dropped.
func (l *Log) enqueue(e *Entry, wait bool) *batch {
	e.redact()
	e.Version, e.Deployment, e.Node = Version, l.cfg.Deployment, l.cfg.Node
	protected, lineLimit, queueLimit := e.isProtected(), maxLine, l.cfg.maxQueue
	if !protected && e.Trigger != Self {
		lineLimit, queueLimit = maxUnprotectedLine, queueLimit/2
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.encodeEntry(e, lineLimit)
	line, b := &l.line, l.next
	if err != nil || line.Len() > lineLimit || len(b.lines)+line.Len() > queueLimit {
		if l.lost.all++; !protected {
			l.lost.unprotected++
		}
		l.counts.lost.Add(1)
		return nil
	}
	first := len(b.lines) == 0
	b.lines = append(b.lines, line.Bytes()...)
	b.count++
	switch {
	case wait:
		b.sync = b.sync || l.cfg.Required
		l.signal()
	case first:
		l.timer.Reset(flushDelay)
	}
	return b
}

// encodeEntry sets the entry's timestamp and encodes the entry into l.line. If the encoding exceeds
// limit bytes, the entry is truncated. The caller must hold l.mu. The lock is released during
// truncation, which is slow.
func (l *Log) encodeEntry(e *Entry, limit int) (err error) {
	for {
		e.Time = l.cfg.Now().UTC() // set under the lock, so that lines are in time order
		l.line.Reset()
		if err := encodeJSON(&l.line, e); err != nil || l.line.Len() <= limit || e.Truncated {
			return err
		}
		long := bytes.Clone(l.line.Bytes())
		func() {
			l.mu.Unlock()
			defer l.mu.Lock()
			e, err = truncateEntry(long, limit)
		}()
		if err != nil {
			return err
		}
	}
}

func (l *Log) signal() {
	wait.Signal(l.wake)
}

// takeBatch removes and returns the pending batch. It also returns how many lines were dropped
// before that batch. The next batch will use buf as its buffer.
func (l *Log) takeBatch(buf []byte) (b *batch, lost lossCounts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, lost = l.next, l.lost
	l.next, l.lost = newBatch(buf), lossCounts{}
	return b, lost
}

// run writes batches until the log is closed.
func (l *Log) run() {
	defer close(l.done)
	defer l.waitForTrim()
	var buf []byte
	dirty := time.NewTimer(time.Hour)
	dirty.Stop()
	armed := false
	for last := false; !last; {
		select {
		case <-l.wake:
		case <-dirty.C:
			armed = false
			if err := l.writer.sync(); err != nil {
				l.cfg.Logger.Error("cannot sync audit log; recent lines may not be durable", "error", err)
			}
			continue
		case <-l.quit:
			last = true
			l.waitForTrim()
			l.enqueue(&Entry{Event: EventStop, Trigger: Self}, false)
		}
		b, lost := l.takeBatch(buf)
		if lost.all > 0 {
			l.prependGap(b, lost)
		}
		if len(b.lines) > 0 {
			l.writeBatch(b, last)
			if !armed { // Resetting an armed timer would postpone the sync indefinitely under load.
				armed = true
				dirty.Reset(syncInterval)
			}
		}
		close(b.done)
		buf = b.lines
	}
}

// prependGap inserts a gap event at the start of b to record how many lines were lost.
func (l *Log) prependGap(b *batch, lost lossCounts) {
	e := Entry{Version: Version, Deployment: l.cfg.Deployment, Node: l.cfg.Node, Time: l.cfg.Now().UTC(), Event: EventGap, Trigger: Self, Lost: lost.all}
	e.LostUnprotected = lost.unprotected
	var line bytes.Buffer
	if encodeJSON(&line, &e) == nil {
		b.lines = append(line.Bytes(), b.lines...)
		b.count++
	}
}

// reportFailure marks the log as failing, and logs the first error of each outage.
func (l *Log) reportFailure(err error) {
	if !l.failing.Swap(true) {
		l.cfg.Logger.Error("cannot write audit log; free up space or repair the disk before the in-memory queue fills",
			"directory", l.cfg.Dir, "changes_are_refused", l.cfg.Required, "error", err)
	}
}

// persistQueuedCount records how many lines would be lost if the process were killed now. The count
// is the sum of batchLines, the number of lines in the failed batch, and the lines queued or
// dropped since that batch. If batchLines is zero, the recorded count is cleared.
func (l *Log) persistQueuedCount(batchLines uint64) {
	if batchLines > 0 {
		l.mu.Lock()
		batchLines += l.next.count + l.lost.all
		l.mu.Unlock()
	}
	if err := l.writer.unwritten.store(batchLines); err != nil {
		l.cfg.Logger.Error("cannot save audit queue length; loss of queued lines in a crash may not be detected", "error", err)
	}
}

// writeBatch writes b, and retries until it succeeds or the log is closed.
func (l *Log) writeBatch(b *batch, closing bool) {
	for {
		err := l.writer.write(b.lines)
		if err == nil && b.sync {
			if err = l.writer.file.Sync(); err != nil {
				err = errors.Join(err, l.writer.undoAppend())
			}
		}
		if err == nil {
			if l.failing.Swap(false) {
				l.cfg.Logger.Info("audit log is writable again")
				l.persistQueuedCount(0)
			}
			l.counts.written.Add(b.count)
			return
		}
		l.reportFailure(err)
		l.persistQueuedCount(b.count)
		if !closing {
			select {
			case <-l.quit:
				closing = true
			case <-time.After(retryDelay):
			}
			continue
		}
		b.failed = true
		l.counts.lost.Add(b.count)
		l.mu.Lock()
		l.lost.all += b.count // reported in a gap line, if one can be written
		l.mu.Unlock()
		return
	}
}
