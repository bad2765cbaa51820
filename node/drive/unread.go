package drive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
)

// A replay continues after a range of the shard log that it cannot read. The shards in that range
// are then missing from the index, but may be intact, and may be the only copies. The range is
// therefore stored in the index and retried until it can be read. Until then, garbage collection
// skips its segment.

const (
	// The backoff between retries grows large, because each read of a bad sector can block the disk
	// for seconds.
	minUnreadBackoff = time.Second
	maxUnreadBackoff = 24 * time.Hour
	// demandedUnreadBackoff replaces maxUnreadBackoff after a request for a missing shard.
	demandedUnreadBackoff = 30 * time.Second
)

// unreadRanges holds the in-memory state of the unread ranges.
type unreadRanges struct {
	mu     sync.Mutex
	list   []index.UnreadRange // in log order; replaced, never modified
	demand chan struct{}       // signaled when a requested shard is missing
	// adoptMu is held while an unindexed shard is examined and then indexed or removed.
	adoptMu sync.Mutex
}

func (u *unreadRanges) all() []index.UnreadRange {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.list
}

// inSegment reports whether a segment has an unread range.
func (u *unreadRanges) inSegment(id uint64) bool {
	_, found := slices.BinarySearchFunc(u.all(), id, func(r index.UnreadRange, id uint64) int { return cmp.Compare(r.From.Segment, id) })
	return found
}

func (d *Drive) loadUnreadRanges() error {
	list, err := d.index.UnreadRanges()
	if err == nil {
		d.unread.mu.Lock()
		defer d.unread.mu.Unlock()
		d.unread.list = list
	}
	return err
}

// retryUnreadRanges runs until all unread ranges have been read, or ctx is done.
func (d *Drive) retryUnreadRanges(ctx context.Context) {
	for attempt := 1; len(d.unread.all()) > 0; attempt++ {
		due := time.After(wait.Backoff(attempt, minUnreadBackoff, maxUnreadBackoff))
		if sleep(ctx, wait.Backoff(attempt, minUnreadBackoff, demandedUnreadBackoff)) != nil {
			return
		}
		select {
		case <-ctx.Done():
		case <-due:
		case <-d.unread.demand:
		}
		for _, r := range slices.Backward(d.unread.all()) { // the newest record of a shard wins
			if ctx.Err() != nil || d.Failed() != nil {
				return
			}
			if err := d.restoreRange(ctx, r); err != nil && ctx.Err() == nil {
				d.log.Warn("cannot restore unread records of the shard log; will retry", "from", r.From.String(), "error", d.classifyError(err))
			}
		}
	}
}

// restoreRange restores the records of r that are now readable, and replaces r with the parts that
// are still unreadable.
func (d *Drive) restoreRange(ctx context.Context, r index.UnreadRange) error {
	var (
		ops  []index.Op
		left []index.UnreadRange
	)
	keep := func(from, to log.Pos, cause error) error {
		left = append(left, index.UnreadRange{From: from, End: to.Offset})
		return d.skipBadSector(from, to, cause)
	}
	err := d.shard.ScanRange(r.From, r.End, nil, keep, func(pos log.Pos, recordKind uint8, payload []byte) error {
		if op, err := decodeRecord(pos, recordKind, payload); err == nil {
			ops = append(ops, op)
		}
		return ctx.Err()
	})
	if errors.Is(err, log.ErrNoSegment) {
		err = d.checkDirIdentity() // the segment is lost, unless the drive was unmounted
	}
	if err != nil {
		return err
	}
	deletedAt := make(map[node.Shard]log.Pos)
	for _, op := range slices.Backward(ops) {
		for _, deletion := range op.Deleted {
			deletedAt[deletion.Shard] = deletion.At
		}
		if op.Kind != index.Delete && op.Origin().Less(deletedAt[op.Shard.Shard]) {
			continue
		}
		err := d.restoreRecord(ctx, op)
		if errors.Is(err, vfs.ErrUnreadable) {
			err = keep(op.Pos, log.Pos{Segment: op.Pos.Segment, Offset: op.Pos.Offset + op.Bytes}, err)
		}
		if err != nil {
			return err
		}
	}
	if err := d.index.Flush(); err != nil || slices.Contains(left, r) {
		return err
	}
	for _, part := range left {
		if err := d.index.AddUnreadRange(part); err != nil {
			return err
		}
	}
	if err := d.index.RemoveUnreadRange(r); err != nil {
		return err
	}
	d.log.Info("a part of the shard log is readable again", "from", r.From.String(), "records", len(ops))
	defer d.gc.wake()
	return d.loadUnreadRanges()
}

// restoreRecord appends a record that the replay skipped to the log again, unless the index has a
// newer record of the shard. A shard that has since been deleted reappears, until the cluster
// removes it as an orphan.
func (d *Drive) restoreRecord(ctx context.Context, op index.Op) error {
	if err := errors.Join(ctx.Err(), d.checkSpaceForBlock()); err != nil {
		return err
	}
	if op.Kind == index.Delete {
		return d.append(ctx, kindDelete, [][]byte{encodeDeletions(op.Deleted)}, func(o *index.Op) { o.Kind, o.Deleted = index.Delete, op.Deleted }, nil)
	}
	d.unread.adoptMu.Lock()
	defer d.unread.adoptMu.Unlock()
	h, opKind := op.Shard, index.Put
	h.Origin = log.Pos{}
	e, exists, err := d.index.Get(h.Shard)
	switch {
	case err != nil:
		return err
	case exists && e.Origin == op.Origin() && e.Location.Less(op.Pos):
		// Garbage collection had moved the shard into the range.
		h.Origin, opKind = e.Origin, index.Copy
	case exists && (!e.Origin.Less(op.Origin()) || h.Blob != 0 && h.Blob == e.Blob):
		return nil
	case h.Blob != 0:
		if spec, intact, err := d.inspectBlob(h.Blob); !intact || spec != h.Spec {
			return err
		}
	}
	_, payload, err := d.shard.Read(op.Pos, nil)
	if err != nil {
		return err
	}
	h.Encode(payload)
	return d.append(ctx, kindShard, [][]byte{payload}, func(o *index.Op) { o.Kind, o.Shard = opKind, h }, nil)
}
