package drive

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/drive/index"
)

// Collecting a segment that is p percent live rewrites p/(100-p) bytes for each byte that it frees.
// The collector therefore accepts fuller segments only as free space decreases, and yields to
// clients until the free space is nearly used up. Reclaimable space counts as free when a shard is
// accepted, so a write may have to wait for the collector.

const (
	// relaxedLivePercent is the live limit while at least relaxedFreePercent of the file system is
	// free, not counting the reserve.
	relaxedLivePercent, relaxedFreePercent = 50, 15
	// eagerLivePercent is the live limit just before collection becomes urgent. Between the two
	// limits, it rises linearly.
	eagerLivePercent = 90
	// urgentLivePercent is the live limit while writes depend on the collector, or less is free than
	// KeepFree asked for.
	urgentLivePercent = index.MaxLivePercent
	// keepFreePeriod is how long a call of KeepFree has an effect.
	keepFreePeriod = 10 * time.Minute
	// maxCollectorWait is how long a write waits for the collector. A hard disk collects about ten
	// segments in that time.
	maxCollectorWait = 10 * time.Second
)

// liveLimit returns the highest percentage of live data at which a segment should be collected.
// spare is the free space above the reserve, and collection is urgent if that is below urgentBelow.
func liveLimit(spare, urgentBelow, total int64) int64 {
	relaxedFrom := total / 100 * relaxedFreePercent
	switch {
	case spare < urgentBelow:
		return urgentLivePercent
	case spare >= relaxedFrom:
		return relaxedLivePercent
	}
	return relaxedLivePercent + (eagerLivePercent-relaxedLivePercent)*(relaxedFrom-spare)/(relaxedFrom-urgentBelow)
}

// KeepFree makes the collector free reclaimable space until n bytes are free, for the next
// keepFreePeriod. It is for writers other than shards, and does not wait.
func (d *Drive) KeepFree(n int64) {
	s, now := &d.space, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if n >= s.wantedFree || now.After(s.wantedUntil) {
		s.wantedFree, s.wantedUntil = n, now.Add(keepFreePeriod)
	}
	if s.last.Free-s.written < n {
		d.gc.wake()
	}
}

// maxDeletionPercent returns the percentage of the log that deletion records may occupy. It is half
// of the garbage that the given live limit tolerates.
func maxDeletionPercent(liveLimit int64) int64 { return (100 - liveLimit) / 2 }

// logSpace returns the space that the shard log occupies but does not need.
func (c *collector) logSpace() logSpace {
	return logSpace{unused: c.d.shard.UnusedBytes(), reclaimable: c.d.index.Totals().Reclaimable}
}

// gcPacer makes the collection of one segment yield to clients. The caller must end the last turn.
type gcPacer struct {
	d    *Drive
	turn diskTurn
}

// pace ends the current turn and waits for the next one, unless collection is urgent. It returns
// the number of bytes to read ahead.
func (p *gcPacer) pace(ctx context.Context) int64 {
	p.turn.end()
	if p.d.space.isCollectionUrgent() || p.d.isHeld() { // Hold waits for this segment
		p.turn = diskTurn{}
		return idleLookahead
	}
	p.turn = p.d.gc.gate.begin(node.Background(ctx))
	return p.d.gc.gate.lookahead()
}

// gcRound is one attempt to collect a segment.
type gcRound struct {
	done       chan struct{}
	progressed bool // valid once done is closed
}

func newGCRound() *gcRound { return &gcRound{done: make(chan struct{})} }

// finishRound wakes the writes that are waiting for the collector.
func (c *collector) finishRound(progressed bool) {
	r := c.round.Swap(newGCRound())
	r.progressed = progressed
	close(r.done)
}

// waitForCollector blocks while a write would use the reserve and the collector is freeing space.
// If the collector makes no progress or takes too long, the write may use a part of the reserve,
// and fails with kind.Full after that.
func (d *Drive) waitForCollector(ctx context.Context) error {
	return d.collectWhile(ctx, d.space.needsCollector, d.checkSpaceForBlock)
}

// collectWhile waits for the collector while needed returns true. If the collector makes no progress
// or takes longer than maxCollectorWait, it returns the result of giveUp.
func (d *Drive) collectWhile(ctx context.Context, needed func() bool, giveUp func() error) error {
	var timeout <-chan time.Time
	for round := d.gc.round.Load(); needed(); round = d.gc.round.Load() {
		if timeout == nil {
			timeout = time.After(maxCollectorWait)
		}
		d.gc.wake()
		select {
		case <-round.done:
			if round.progressed {
				continue
			}
		case <-timeout:
		case <-d.gc.stopped:
		case <-ctx.Done():
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive %s: canceled while waiting for garbage collection", d.ID())
		}
		return giveUp()
	}
	return nil
}
