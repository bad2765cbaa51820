package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/wait"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
)

// damagedRetryInterval is the time after which a segment that could not be emptied is eligible
// again, because its records may have become readable.
const damagedRetryInterval = time.Hour

// collector reclaims dead space in the shard log. It copies the live records of the emptiest sealed
// segment to the end of the log and then removes the segment. It sleeps until a record becomes
// garbage or free space decreases. See gcpressure.go for how eagerly it works.
type collector struct {
	d            *Drive
	flushTracker flushTracker
	held         map[uint64]heldSegment
	nextSegment  uint64 // the first segment that updateCollectable has not examined
	wakeup       chan struct{}
	written      atomic.Int64            // record bytes applied to the index since Open
	gate         *backgroundGate         // the drive's gate on a hard disk, and otherwise used only by the collector
	lastLimit    atomic.Int64            // the live limit with which the last segment was picked
	round        atomic.Pointer[gcRound] // the current or next round
	stopped      <-chan struct{}
	cancel       context.CancelFunc
	running      sync.WaitGroup
}

// heldSegment describes a segment that must not be collected for now, because it has unread ranges
// or could not be emptied.
type heldSegment struct {
	bytes      int64
	shardBytes int64     // size of the live shards that the last attempt left
	triedAt    time.Time // zero if there was no attempt
}

// init initializes the collector. It must be called before wake.
func (c *collector) init(d *Drive) {
	c.d = d
	c.held = make(map[uint64]heldSegment)
	c.wakeup = make(chan struct{}, 1)
	c.gate = newBackgroundGate()
	c.round.Store(newGCRound())
}

func (c *collector) start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel, c.stopped = cancel, ctx.Done()
	c.running.Go(func() { c.run(ctx) })
	c.running.Go(func() { c.d.retryUnreadRanges(ctx) })
	c.wake() // the previous run may have left garbage
}

func (c *collector) stop() {
	c.cancel()
	c.running.Wait()
}

// wake notifies the collector that there may be garbage to collect.
func (c *collector) wake() {
	wait.Signal(c.wakeup)
}

func (c *collector) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wakeup:
		}
		for ctx.Err() == nil {
			if err := c.d.limitReplaySize(); err != nil {
				c.d.log.Warn("cannot flush the shard index", "error", c.d.classifyError(err))
			}
			again, err := c.d.collectOnce(ctx)
			if err != nil && ctx.Err() == nil {
				c.d.log.Warn("cannot garbage-collect the shard log", "error", c.d.classifyError(err))
			}
			if c.finishRound(again && err == nil); !again || err != nil {
				break
			}
		}
	}
}

// collectOnce collects the emptiest eligible segment. It returns false if there is none.
func (d *Drive) collectOnce(ctx context.Context) (bool, error) {
	if err := d.Failed(); err != nil || d.isHeld() {
		return false, err
	}
	d.updateCollectable()
	s, ok := d.pickGCCandidate()
	if !ok || !d.hasRoomToCopy(s.Segment) {
		return false, nil
	}
	return true, d.collectSegment(ctx, s)
}

// hasRoomToCopy reports whether a segment's copies, and the log's next segment, leave enough space to
// keep the drive online. A segment that is mostly garbage is worth that risk.
func (d *Drive) hasRoomToCopy(s index.Segment) bool {
	next := cmp.Or(d.cfg.SegmentBytes, d.space.segmentBytes())
	return s.Shards*2 <= s.Bytes || d.space.usage().Free-s.Shards-next >= d.space.reserve/minFreeDivisor
}

// updateCollectable passes the segments that have become collectable to the index. A segment is
// collectable once the index has applied a record of a later segment. Before that, its statistics
// may lack live records.
func (d *Drive) updateCollectable() {
	c := &d.gc
	for applied := d.index.Applied(); c.nextSegment < applied.Segment; {
		s, ok := d.shard.SegmentFrom(c.nextSegment)
		if !ok || !s.Sealed || s.ID >= applied.Segment {
			break
		}
		c.nextSegment = s.ID + 1
		if size := max(1, s.Bytes); d.unread.inSegment(s.ID) {
			c.held[s.ID] = heldSegment{bytes: size}
		} else {
			d.index.SetCollectable(s.ID, size)
		}
	}
	for id, h := range c.held {
		if !d.unread.inSegment(id) && (d.index.Segment(id).Shards != h.shardBytes || time.Since(h.triedAt) >= damagedRetryInterval) {
			delete(c.held, id)
			d.index.SetCollectable(id, h.bytes)
		}
	}
}

// gcCandidate is a segment that has been selected for garbage collection.
type gcCandidate struct {
	index.Segment
	// A deletion must be kept as long as the deleted shard could reappear. The shard can reappear if
	// one of its records is in another segment, or if a replay after a crash would start before the
	// deletion. Neither is possible for a deletion that was first written before the segment
	// obsoleteBefore.
	obsoleteBefore uint64
}

// needsDeletion reports whether a deletion in the segment must be copied.
func (c gcCandidate) needsDeletion(d index.Deletion) bool {
	if d.IsForStaleCopy() { // the copy can be in any segment up to this one
		return c.ID >= c.obsoleteBefore
	}
	return d.At.Segment >= c.obsoleteBefore
}

// pickGCCandidate returns the segment to collect next. A segment is eligible if enough of it is
// garbage, or if it prevents deletion records from being dropped.
func (d *Drive) pickGCCandidate() (gcCandidate, bool) {
	limit := d.space.liveLimit()
	d.gc.lastLimit.Store(limit)
	flushed, oldest := d.gc.flushTracker.flushedPos(d).Segment, d.index.Segment(d.oldestSegment())
	s, ok := d.index.EmptiestSegment()
	ok = ok && s.LiveBytes()*100 <= s.Bytes*limit
	if oldest.Bytes > 0 && oldest.ID < flushed { // its deletion records are garbage too
		emptiest := oldest.Shards*100 <= oldest.Bytes*limit && (!ok || oldest.Shards*s.Bytes <= s.LiveBytes()*oldest.Bytes)
		// A single long-lived shard in the oldest segment could prevent any deletion record from
		// being dropped. If the deletion records take up too much space, collect that segment no
		// matter how much of it is live.
		all := d.index.Totals()
		forced := !ok && all.Deletions > oldest.Bytes && all.Deletions*100 > all.Bytes*maxDeletionPercent(limit)
		if emptiest || forced {
			return gcCandidate{oldest, oldest.ID + 1}, true
		}
	}
	return gcCandidate{s, min(oldest.ID, flushed)}, ok
}

// oldestSegment returns the number of the oldest segment without unread ranges, or 0. Segments with
// unread ranges must stay, possibly forever. They must not keep all later deletion records alive,
// so an index rebuild may bring their deleted shards back as orphans.
func (d *Drive) oldestSegment() uint64 {
	s, ok := d.shard.SegmentFrom(0)
	for ok && d.unread.inSegment(s.ID) {
		s, ok = d.shard.SegmentFrom(s.ID + 1)
	}
	return s.ID
}

// collectSegment copies the live records of a segment to the end of the log and removes the
// segment.
func (d *Drive) collectSegment(ctx context.Context, c gcCandidate) error {
	m := segmentCopier{d: d, ctx: ctx, needsDeletion: c.needsDeletion}
	m.hasCapacity.L = &m.mu
	pacer := gcPacer{d: d}
	err := d.shard.ScanRange(log.Pos{Segment: c.ID}, math.MaxInt64, func() int64 { return pacer.pace(ctx) }, d.skipBadSector, m.copyIfLive)
	if werr := m.wait(); err == nil || errors.Is(err, log.ErrNoSegment) {
		err = werr
	}
	pacer.turn.end()
	// The copies are already durable. Flush the index so that readers can find them. It is flushed
	// after an error too, so that stale copies get their deletion records before the log is closed.
	if err = cmp.Or(err, d.index.Flush()); err != nil {
		return fmt.Errorf("drive: collect segment %d: %w", c.ID, err)
	}
	if left := d.index.Segment(c.ID).Shards; left > 0 {
		d.gc.held[c.ID] = heldSegment{c.Bytes, left, time.Now()}
		d.index.SetCollectable(c.ID, 0)
		d.space.invalidate()
		d.log.Warn("skipping garbage collection of a segment that contains corrupt or unreadable records", "segment", c.ID, "bytes", left)
		return nil
	}
	if err := d.shard.Remove(c.ID); err != nil {
		return err
	}
	d.index.DropSegment(c.ID)
	d.space.invalidate()
	d.log.Debug("collected a segment of the shard log", "segment", c.ID, "bytes", c.Bytes, "copied", c.Shards)
	return nil
}
