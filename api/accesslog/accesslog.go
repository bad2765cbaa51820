// Package accesslog buffers server access log lines and delivers them as log objects to the target
// buckets.
//
// Lines are buffered in memory, so a crash loses the last few minutes, while a clean shutdown
// delivers everything. Requests never wait for delivery. Memory use is limited: if a target does
// not accept log objects, the oldest lines of the bucket with the largest backlog are dropped and
// counted as lost.
package accesslog

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/bucket/logging"
	"holdfast/internal/wait"
)

const (
	// flushInterval is how long a batch collects lines before it is stored. retryInterval is the
	// delay after a failed attempt to store it.
	flushInterval = 2 * time.Minute
	retryInterval = time.Minute
	// maxObjectBytes is the maximum size of a log object. maxBufferedBytes limits the total size of
	// all buffered lines.
	maxObjectBytes   = 4 << 20
	maxBufferedBytes = 32 << 20
	// maxChunkSize is the maximum size of one chunk of a batch, in bytes. A longer line gets a
	// chunk of its own.
	maxChunkSize = 64 << 10
	// maxAge is how long delivery of a batch is retried before the batch is dropped.
	maxAge = 24 * time.Hour
	// storeTimeout limits one attempt to store a batch. shutdownTimeout limits the final flush of
	// all batches.
	storeTimeout    = 30 * time.Second
	shutdownTimeout = 4 * time.Second
	// maxConcurrentTargets is the maximum number of target buckets that are written to in parallel.
	// Parallel writes keep a hung target from blocking the others.
	maxConcurrentTargets = 16
	// batchOverhead is the memory used by a batch in addition to its lines, in bytes.
	batchOverhead = 2 << 10
)

// Batch holds the lines of one log object.
type Batch struct {
	Bucket string // source bucket, whose requests are logged
	Owner  string // canonical ID of the source bucket's owner
	Config *logging.Config
	Day    time.Time // UTC date of the requests
	// Key is the name of the log object. The callback passed to Run sets it on the first attempt.
	// Retries must use the same key, because an attempt that returned an error may still have
	// stored the object.
	Key string

	batchKey
	// chunks holds the lines, split across several buffers. A single buffer would have to be copied
	// whenever it grows, and the copy would block requests.
	chunks       [][]byte
	size         int    // total bytes in chunks
	count        uint64 // number of lines
	created, due time.Time
}

// Bytes returns the contents of the log object.
func (b *Batch) Bytes() []byte { return bytes.Join(b.chunks, nil) }

func (b *Batch) add(line []byte) {
	last := len(b.chunks) - 1
	if last < 0 || len(b.chunks[last])+len(line) > cap(b.chunks[last]) {
		b.chunks = append(b.chunks, make([]byte, 0, max(len(line), min(maxChunkSize, b.size))))
		last++
	}
	b.chunks[last] = append(b.chunks[last], line...)
	b.size += len(line)
	b.count++
}

// Log buffers the access log lines of one node. It is safe for concurrent use.
type Log struct {
	logger *slog.Logger
	wake   chan struct{}

	mu              sync.Mutex
	pending         []*Batch // oldest first
	open            map[batchKey]*Batch
	size            int
	delivered, lost uint64
	failing         map[string]bool // buckets whose most recent delivery failed
}

// batchKey identifies the batch that a line belongs to. It includes the day so that a log object
// never spans two days.
type batchKey struct {
	bucket, document string
	day              time.Time
}

// New returns an empty Log.
func New(logger *slog.Logger) *Log {
	return &Log{logger: logger, wake: make(chan struct{}, 1), open: map[batchKey]*Batch{}, failing: map[string]bool{}}
}

// Add buffers the log line for one request. document is the bucket's logging configuration as
// stored, and config is its parsed form.
func (l *Log) Add(config *logging.Config, document string, r *logging.Record) {
	line := r.Append(make([]byte, 0, 1<<10))
	at := batchKey{r.Bucket, document, r.Time.UTC().Truncate(24 * time.Hour)}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.open[at]
	if b != nil && b.size+len(line) > maxObjectBytes {
		b.due = time.Time{}
		delete(l.open, at)
		b = nil
		wait.Signal(l.wake)
	}
	if b == nil {
		now := time.Now()
		b = &Batch{batchKey: at, Bucket: at.bucket, Owner: r.Owner, Config: config, Day: at.day, created: now, due: now.Add(flushInterval)}
		l.open[at] = b
		l.pending = append(l.pending, b)
		l.size += batchOverhead
		wait.Signal(l.wake)
	}
	b.add(line)
	if l.size += len(line); l.size > maxBufferedBytes {
		l.evictLines()
	}
}

// evictLines drops the oldest batches of the buckets with the largest backlog. It frees an eighth
// of the buffer at once, so that evictions are rare.
func (l *Log) evictLines() {
	sizes := map[string]int{}
	for _, b := range l.pending {
		sizes[b.Bucket] += b.memorySize()
	}
	largest := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Compare(sizes[b], sizes[a]) })
	toDiscard, excess := map[*Batch]bool{}, l.size-maxBufferedBytes*7/8
	for _, bucket := range largest {
		for _, b := range l.pending {
			if b.Bucket == bucket && excess > 0 {
				toDiscard[b] = true
				excess -= b.memorySize()
			}
		}
		if excess <= 0 {
			break
		}
	}
	l.discardIf(func(b *Batch) bool { return toDiscard[b] })
}

func (b *Batch) memorySize() int { return b.size + batchOverhead }

// discardIf removes the matching batches and counts their lines as lost.
func (l *Log) discardIf(shouldDiscard func(*Batch) bool) {
	l.removeIf(func(b *Batch) bool {
		if !shouldDiscard(b) {
			return false
		}
		l.lost += b.count
		return true
	})
}

func (l *Log) removeIf(shouldRemove func(*Batch) bool) {
	l.pending = slices.DeleteFunc(l.pending, func(b *Batch) bool {
		if !shouldRemove(b) {
			return false
		}
		l.size -= b.memorySize()
		if l.open[b.batchKey] == b {
			delete(l.open, b.batchKey)
		}
		return true
	})
}

// Counts returns the number of lines delivered and the number lost.
func (l *Log) Counts() (delivered, lost uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.delivered, l.lost
}

// Run stores batches as they become due. When ctx is done, it flushes the remaining batches and
// returns.
func (l *Log) Run(ctx context.Context, store func(context.Context, *Batch) error) {
	timer := time.NewTimer(flushInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			l.flushOnShutdown(ctx, store)
			return
		case <-l.wake:
		case <-timer.C:
		}
		l.deliver(ctx, store, time.Now())
		timer.Stop()
		if next, ok := l.nextDue(); ok {
			timer.Reset(max(time.Until(next), 0))
		}
	}
}

// nextDue returns the time at which the next batch is due. ok is false if no batches are pending.
func (l *Log) nextDue() (earliest time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.pending {
		if !ok || b.due.Before(earliest) {
			earliest, ok = b.due, true
		}
	}
	return earliest, ok
}

// flushOnShutdown tries one last time to store all pending batches.
func (l *Log) flushOnShutdown(ctx context.Context, store func(context.Context, *Batch) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	l.deliver(ctx, store, time.Now().Add(maxAge))
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.lost
	l.discardIf(func(*Batch) bool { return true })
	if l.lost > before {
		l.logger.Error("dropped access log lines that were not delivered before shutdown", "lines", l.lost-before)
	}
}

// deliver stores the batches that are due at or before dueBy. If a batch cannot be stored, later
// batches with the same source bucket and target are postponed.
func (l *Log) deliver(ctx context.Context, store func(context.Context, *Batch) error, dueBy time.Time) {
	lanes := map[batchKey][]*Batch{}
	for _, b := range l.takeDueBatches(dueBy) {
		to := batchKey{bucket: b.bucket, document: b.document}
		lanes[to] = append(lanes[to], b)
	}
	var hanging sync.Map // target buckets that timed out
	var all errgroup.Group
	all.SetLimit(maxConcurrentTargets)
	for _, list := range lanes {
		all.Go(func() error {
			for _, b := range list {
				if _, hangs := hanging.Load(b.Config.Bucket); hangs {
					return nil
				}
				storeCtx, cancel := context.WithTimeout(ctx, storeTimeout)
				err := store(storeCtx, b)
				if storeCtx.Err() != nil {
					hanging.Store(b.Config.Bucket, true)
				}
				cancel()
				if l.recordResult(b, err); err != nil || ctx.Err() != nil {
					return nil
				}
			}
			return nil
		})
	}
	_ = all.Wait()
}

// takeDueBatches returns the batches that are due at or before dueBy. No more lines are added to
// these batches.
func (l *Log) takeDueBatches(dueBy time.Time) (batches []*Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.pending {
		if b.due.After(dueBy) {
			continue
		}
		if l.open[b.batchKey] == b {
			delete(l.open, b.batchKey)
		}
		b.due = time.Now().Add(retryInterval) // retry time, in case this attempt fails
		batches = append(batches, b)
	}
	return batches
}

// recordResult records the outcome of an attempt to store b.
func (l *Log) recordResult(b *Batch, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.removeIf(func(one *Batch) bool {
			if one == b {
				l.delivered += b.count
			}
			return one == b
		})
		delete(l.failing, b.Bucket)
		return
	}
	if !l.failing[b.Bucket] {
		l.failing[b.Bucket] = true
		l.logger.Warn("cannot deliver access log, will retry; check that the target bucket exists and allows writes by logging.s3.amazonaws.com",
			"bucket", b.Bucket, "target", b.Config.Bucket, "error", err)
	}
	l.discardIf(func(one *Batch) bool { return one == b && time.Since(b.created) > maxAge })
}
