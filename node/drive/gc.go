package drive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/wait"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
)

const (
	// maxLivePercent is the threshold for garbage collection. A sealed segment is collected if at
	// most this percentage of its data is live. This limits how much data is rewritten to reclaim
	// each byte.
	maxLivePercent = 50
	// maxLivePercentLowSpace replaces maxLivePercent when free space is low.
	maxLivePercentLowSpace = 90
	// maxDeletionPercent is the percentage of the log that deletion records may occupy. If they
	// exceed it, the oldest segment is garbage collected so that deletion records can be dropped.
	maxDeletionPercent = 25
	// Free space is considered low when it is less than lowSpaceFactor times the reserve.
	lowSpaceFactor = 2
	// damagedRetryInterval is the time after which a segment that could not be emptied is eligible
	// again, because its records may have become readable.
	damagedRetryInterval = time.Hour
)

// collector reclaims dead space in the shard log. It copies the live records of the emptiest sealed
// segment to the end of the log and then removes the segment. It sleeps until a record becomes
// garbage.
type collector struct {
	d            *Drive
	flushTracker flushTracker
	damaged      map[uint64]damagedSegment
	wakeup       chan struct{}
	written      atomic.Int64 // record bytes applied to the index since Open
	cancel       context.CancelFunc
	running      sync.WaitGroup
}

// damagedSegment describes a segment that could not be emptied.
type damagedSegment struct {
	liveBytes int64
	triedAt   time.Time
}

// init initializes the collector. It must be called before wake.
func (c *collector) init(d *Drive) {
	c.d = d
	c.damaged = make(map[uint64]damagedSegment)
	c.wakeup = make(chan struct{}, 1)
}

func (c *collector) start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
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
		if err := c.d.limitReplaySize(); err != nil {
			c.d.log.Warn("cannot flush the shard index", "error", c.d.classifyError(err))
		}
		for ctx.Err() == nil {
			again, err := c.d.collectOnce(ctx)
			if err != nil && ctx.Err() == nil {
				c.d.log.Warn("cannot garbage-collect the shard log", "error", c.d.classifyError(err))
			}
			if !again || err != nil {
				break
			}
		}
	}
}

// collectOnce collects the emptiest eligible segment. It returns false if there is none.
func (d *Drive) collectOnce(ctx context.Context) (bool, error) {
	if err := d.Failed(); err != nil {
		return false, err
	}
	if err := d.index.Flush(); err != nil {
		return false, err
	}
	s, ok := d.pickGCCandidate()
	if !ok {
		return false, nil
	}
	return true, d.collectSegment(ctx, s)
}

// gcCandidate is a sealed segment with the statistics needed to estimate the cost of collecting it.
type gcCandidate struct {
	log.SegmentInfo
	stats         index.SegmentStats
	keepDeletions bool
}

// liveBytes returns the number of bytes that collecting the segment would rewrite.
func (c gcCandidate) liveBytes() int64 {
	if c.keepDeletions {
		return c.stats.Shards + c.stats.Deletions
	}
	return c.stats.Shards
}

// pickGCCandidate returns the eligible sealed segment with the fewest live bytes. A segment is
// eligible if it is mostly garbage, or if it prevents deletion records from being dropped.
func (d *Drive) pickGCCandidate() (best gcCandidate, ok bool) {
	limit := int64(maxLivePercent)
	if d.space.usage().Free < lowSpaceFactor*d.space.reserve {
		limit = maxLivePercentLowSpace
	}
	unread := make(map[uint64]bool)
	for _, r := range d.unread.all() {
		unread[r.From.Segment] = true
	}
	stats := d.index.SegmentStats()
	flushedPos := d.gc.flushTracker.flushedPos(d)
	// Segments with unread ranges must stay, possibly forever. They must not keep all later deletion
	// records alive, so an index rebuild may bring their deleted shards back as orphans.
	segments := slices.DeleteFunc(d.shard.Segments(), func(s log.SegmentInfo) bool { return unread[s.ID] })
	deletions := excessDeletionBytes(segments, stats)
	for i, s := range segments {
		c := gcCandidate{SegmentInfo: s, stats: stats[s.ID]}
		// A deletion record must be kept as long as the deleted shard could reappear. The shard can
		// reappear if its record is in an older segment, or if a replay after a crash would start
		// before the deletion record.
		c.keepDeletions = i > 0 || flushedPos.Segment <= s.ID
		// A single long-lived shard in the oldest segment could prevent any deletion record from
		// being dropped. If the deletion records take up too much space, collect that segment no
		// matter how much of it is live.
		forced := !c.keepDeletions && deletions > s.Bytes
		if !s.Sealed || !forced && c.liveBytes()*100 > s.Bytes*limit {
			continue
		}
		if last, tried := d.gc.damaged[s.ID]; tried && last.liveBytes == c.stats.Shards && time.Since(last.triedAt) < damagedRetryInterval {
			continue
		}
		if !ok || c.liveBytes() < best.liveBytes() {
			best, ok = c, true
		}
	}
	return best, ok
}

// excessDeletionBytes returns the total size of the deletion records if they occupy more than
// maxDeletionPercent of the log. Otherwise it returns 0.
func excessDeletionBytes(segments []log.SegmentInfo, stats map[uint64]index.SegmentStats) int64 {
	var all, deletions int64
	for _, s := range segments {
		all += s.Bytes
		deletions += stats[s.ID].Deletions
	}
	if deletions*100 <= all*maxDeletionPercent {
		return 0
	}
	return deletions
}

// collectSegment copies the live records of a segment to the end of the log and removes the
// segment.
func (d *Drive) collectSegment(ctx context.Context, c gcCandidate) error {
	m := segmentCopier{d: d, ctx: ctx, keepDeletions: c.keepDeletions}
	m.hasCapacity.L = &m.mu
	err := d.shard.ScanRange(log.Pos{Segment: c.ID}, math.MaxInt64, nil, d.skipBadSector, m.copyIfLive)
	if werr := m.wait(); err == nil || errors.Is(err, log.ErrNoSegment) {
		err = werr
	}
	if err != nil {
		return fmt.Errorf("drive: collect segment %d: %w", c.ID, err)
	}
	// The copies are already durable. Flush the index so that readers can find them.
	if err := d.index.Flush(); err != nil {
		return err
	}
	if left := d.index.SegmentStats()[c.ID].Shards; left > 0 {
		d.gc.damaged[c.ID] = damagedSegment{left, time.Now()}
		d.log.Warn("skipping garbage collection of a segment that contains corrupt or unreadable records", "segment", c.ID, "bytes", left)
		return nil
	}
	if err := d.shard.Remove(c.ID); err != nil {
		return err
	}
	delete(d.gc.damaged, c.ID)
	d.index.PruneSegmentStats(func(segment uint64) bool { return segment != c.ID })
	d.log.Debug("collected a segment of the shard log", "segment", c.ID, "bytes", c.Bytes, "copied", c.liveBytes())
	return nil
}
