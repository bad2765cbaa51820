package index

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"holdfast/node"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
)

const (
	// applyThreshold is the number of pending ops that causes a batch to be applied immediately,
	// rather than after maxApplyDelay.
	applyThreshold = 256
	// maxApplyDelay is how long an op may wait to be batched with others. A waiting op is already
	// visible and durable, so the only cost of the delay is a slightly longer replay after a crash.
	maxApplyDelay = 100 * time.Millisecond
	// maxPending is the number of pending ops above which WaitForCapacity blocks.
	maxPending = 32 << 10
	// maxTxnOps and maxTxnKeys limit the size of a transaction to well below Badger's maximum.
	maxTxnOps  = 1024
	maxTxnKeys = 4096
	// maxTxnRemovals limits the number of removed segments whose stats one transaction deletes.
	maxTxnRemovals = 64
)

// Config holds the database and callbacks of an Index.
type Config struct {
	// DB is the drive's database.
	DB *kv.DB
	// FreeBlob removes the blob file of a removed entry. It is called before the
	// transaction commits, so after a crash it may be called again for the same file.
	FreeBlob func(e *Entry) error
	// OnGarbage, if set, is called by the apply goroutine after log records have become garbage, and
	// after the last record of a segment has been applied.
	OnGarbage func()
	// OnApplied, if set, is called on the apply goroutine with the total size of the records that
	// were just applied.
	OnApplied func(bytes int64)
	// OnStaleCopy, if set, is called on the apply goroutine when garbage collection has copied a
	// shard that has since been deleted. It must append the given deletion to the log, so that the
	// copy is followed by a deletion record. Start calls it for replayed copies that lack that record.
	OnStaleCopy func(Deletion)
	// OnFailure is called when Badger or FreeBlob fails. The index then stops applying ops.
	OnFailure func(error)
	// Logger receives warnings.
	Logger *slog.Logger
}

// Index is the shard index of one drive. It is safe for concurrent use.
type Index struct {
	cfg Config

	mu              sync.RWMutex
	overlay         map[node.Shard]overlayEntry
	cache           entryCache // consulted for shards that are not in the overlay
	pending         []Op
	segments        segmentTable
	removedSegments []uint64 // segments whose stats must be deleted from Badger
	state           state    // as last committed to Badger
	busy            bool     // whether a batch is being applied
	armed           bool     // whether the timer is running
	failed          error
	started         bool
	closed          bool
	changed         sync.Cond // signaled when pending, busy, failed or closed changes

	replaying *replayState // non-nil between Open and Start
	wakeup    chan struct{}
	timer     *time.Timer
	done      chan struct{}
}

// overlayEntry describes how a pending op will change a shard. The pos field is the op's position
// in the log. The entry field is nil if the op deletes the shard.
type overlayEntry struct {
	pos   log.Pos
	entry *Entry
}

// Open loads the index state from Badger. The caller must then call Replay for each log record
// after the position returned by Applied, and finally call Start.
func Open(cfg Config) (*Index, error) {
	x := &Index{
		cfg:      cfg,
		overlay:  make(map[node.Shard]overlayEntry),
		segments: newSegmentTable(),
		wakeup:   make(chan struct{}, 1),
		done:     make(chan struct{}),
	}
	x.changed.L = &x.mu
	txn := cfg.DB.Begin(false)
	defer txn.Discard()
	if err := errors.Join(x.readState(txn), x.readStats(txn), txn.Err()); err != nil {
		return nil, fmt.Errorf("index: open: %w", err)
	}
	x.replaying = &replayState{from: x.state.applied, start: x.state.applied, stale: make(map[Deletion]struct{})}
	start, err := readFixedLenValue(txn, []byte(replayKey), posLen)
	if err != nil {
		return nil, fmt.Errorf("index: open: %w", err)
	}
	if start != nil {
		x.replaying.start, x.replaying.saved = getPos(start), true
	}
	return x, nil
}

func (idx *Index) readState(txn *kv.Txn) error {
	item, err := txn.Get([]byte(stateKey))
	if err != nil || item == nil {
		return err
	}
	return item.Value(func(v []byte) error {
		idx.state, err = decodeState(v)
		return err
	})
}

func (idx *Index) readStats(txn *kv.Txn) error {
	it := txn.Iterate([]byte(statsPrefix))
	defer it.Close()
	for it.Seek([]byte(statsPrefix)); it.Valid(); it.Next() {
		key := it.Item().Key()
		err := it.Item().Value(func(v []byte) error {
			f, err := decodeSegmentStats(v)
			if len(key) != statsKeyLen || err != nil {
				return fmt.Errorf("%w: invalid segment stats", ErrFormat)
			}
			idx.segments.set(Segment{ID: binary.BigEndian.Uint64(key[2:]), SegmentStats: f})
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Applied returns the position of the last record committed to Badger.
func (idx *Index) Applied() log.Pos {
	idx.mu.RLock()
	defer idx.mu.RUnlock()
	return idx.state.applied
}

// ShardCount returns the number of shards, ignoring ops that have not been applied yet.
func (idx *Index) ShardCount() int64 {
	idx.mu.RLock()
	defer idx.mu.RUnlock()
	return idx.state.shards
}

// NextBlob returns a number higher than any blob number that the index has seen.
func (idx *Index) NextBlob() uint64 {
	idx.mu.RLock()
	defer idx.mu.RUnlock()
	return idx.state.nextBlob
}

// Start finishes the replay and starts the apply goroutine.
func (idx *Index) Start() error {
	if err := idx.applyPending(); err != nil {
		return err
	}
	if idx.replaying.saved {
		// Remove rebuildMark last, so that it covers every incomplete state.
		if err := cmp.Or(idx.setKey([]byte(replayKey), nil), idx.setKey([]byte(stateKey), idx.state.encode())); err != nil {
			return fmt.Errorf("index: finish the replay: %w", err)
		}
	}
	stale := idx.replaying.stale
	idx.replaying = nil
	idx.timer = time.AfterFunc(time.Hour, idx.wake)
	idx.timer.Stop()
	idx.started = true
	go idx.run()
	for d := range stale {
		if idx.cfg.OnStaleCopy != nil {
			idx.cfg.OnStaleCopy(d)
		}
	}
	return nil
}

// Get returns the entry of a shard and reports whether it exists.
func (idx *Index) Get(s node.Shard) (Entry, bool, error) {
	idx.mu.RLock()
	o, covered := idx.overlay[s]
	known, ok := idx.cache.entries[s]
	applied := idx.cache.generation
	idx.mu.RUnlock()
	switch {
	case covered && o.entry == nil:
		return Entry{}, false, nil
	case covered:
		return *o.entry, true, nil
	case ok:
		return known, true, nil
	}
	txn := idx.cfg.DB.Begin(false)
	defer txn.Discard()
	e, err := getEntry(txn, s)
	if err != nil || e == nil {
		return Entry{}, false, err
	}
	idx.mu.Lock()
	idx.cache.add(e, applied)
	idx.mu.Unlock()
	return *e, true, nil
}

// getEntry reads a shard's entry from Badger. It returns nil if the shard does not exist.
func getEntry(txn *kv.Txn, s node.Shard) (*Entry, error) {
	item, err := txn.Get(entryKey(s))
	if err != nil {
		return nil, fmt.Errorf("index: get %s: %w", s, err)
	}
	if item == nil {
		return nil, nil
	}
	var e Entry
	err = item.Value(func(v []byte) error {
		e, err = decodeEntry(s, v)
		return err
	})
	return &e, err
}

// List returns up to limit entries that sort after the given shard, in ascending order.
func (idx *Index) List(ctx context.Context, after node.Shard, limit int) ([]Entry, error) {
	if err := idx.Flush(); err != nil {
		return nil, err
	}
	txn := idx.cfg.DB.Begin(false)
	defer txn.Discard()
	it := txn.Iterate([]byte(entryPrefix))
	defer it.Close()
	from := entryKey(after)
	if after != (node.Shard{}) {
		from = append(from, 0) // the immediate successor of the key
	}
	var list []Entry
	for it.Seek(from); it.Valid() && len(list) < limit; it.Next() {
		if err := ctx.Err(); err != nil {
			return list, err
		}
		s, ok := decodeKey(it.Item().Key())
		if !ok {
			return list, fmt.Errorf("%w: invalid entry key", ErrFormat)
		}
		err := it.Item().Value(func(v []byte) error {
			e, err := decodeEntry(s, v)
			list = append(list, e)
			return err
		})
		if err != nil {
			return list, err
		}
	}
	return list, txn.Err()
}
