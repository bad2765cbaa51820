package fanout

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
	"holdfast/node"
)

// lagTimer measures how long a write has been waiting for drives that are slower than the others.
type lagTimer struct {
	start time.Time // zero while no drive is lagging
	timer *time.Timer
}

func (l *lagTimer) update(lagging bool) {
	switch {
	case !lagging:
		l.start = time.Time{}
	case l.start.IsZero():
		l.start = time.Now()
	}
}

func (l *lagTimer) active() bool { return !l.start.IsZero() }

func (l *lagTimer) elapsed() time.Duration {
	if !l.active() {
		return 0
	}
	return time.Since(l.start)
}

// wait blocks until the wake channel is signaled or ctx is done. While drives are lagging, it also
// returns when the timeout expires.
func (l *lagTimer) wait(ctx context.Context, wake <-chan struct{}, timeout time.Duration) error {
	defer trace.FromContext(ctx).Enter(trace.Drives).Leave()
	var expired <-chan time.Time
	if l.active() {
		if l.timer == nil {
			l.timer = time.NewTimer(timeout)
		} else {
			l.timer.Reset(timeout)
		}
		expired = l.timer.C
	}
	select {
	case <-wake:
	case <-expired:
	case <-ctx.Done():
		return kind.Wrap(kind.Canceled, ctx.Err(), "fanout: write")
	}
	return nil
}

func (l *lagTimer) stop() {
	if l.timer != nil {
		l.timer.Stop()
	}
}

// remainingGrace returns how much longer the write may wait for slow drives. currentWait is how
// long the current wait has already lasted.
func (p *putOp) remainingGrace(currentWait time.Duration) time.Duration {
	waited := p.lagged + currentWait
	worked := time.Since(p.began) - waited
	grace := slowDriveGrace
	if p.rotational.Load() {
		grace = rotationalGrace
	}
	return grace + time.Duration(slowDriveGraceFraction*float64(worked)) - waited
}

// waitForCommits blocks until every shard is either durable or lost. If a quorum of shards is
// durable and the grace period has expired, it abandons the remaining shards.
func (p *putOp) waitForCommits(ctx context.Context) error {
	var lag lagTimer
	defer lag.stop()
	for {
		p.mu.Lock()
		if err := p.fatalError(); err != nil {
			p.mu.Unlock()
			return err
		}
		if p.countShards(shardWriting) == 0 {
			var err error
			if p.countShards(shardCommitted) < p.quorum {
				err = p.partialError()
			}
			p.mu.Unlock()
			return err
		}
		lag.update(p.countShards(shardCommitted) >= p.quorum)
		left := min(p.remainingGrace(lag.elapsed()), maxCommitGrace-lag.elapsed())
		if lag.active() && left <= 0 {
			p.abandon(func(*shardWrite) bool { return true })
			p.mu.Unlock()
			return nil
		}
		p.mu.Unlock()
		if err := lag.wait(ctx, p.wake, left); err != nil {
			return err
		}
	}
}

// finish completes the write and releases its buffers. If err is not nil, it rolls the write back,
// unless a PartialError leaves that to the caller. After finish returns, the only blocks still in
// use are those owned by abandoned shards.
func (p *putOp) finish(ctx context.Context, err error) ([]id.Drive, error) {
	_, partial := errors.AsType[*PartialError](err)
	if partial {
		p.helpers.Wait() // the data will be used, so Inspect must receive all of it
	}
	if err != nil {
		p.abortShards()
	}
	p.helpers.Wait()
	p.mu.Lock()
	p.finished = true
	for _, st := range p.stripes {
		p.reclaimStripe(st)
		p.f.freeStripe(st)
	}
	p.f.putBudget.Release(int64(len(p.stripes)) * p.stripeBytes())
	drives, missed := p.committedDrives(), len(p.shards)-p.countShards(shardCommitted)
	p.mu.Unlock()
	if err != nil {
		if !partial {
			p.rollback(ctx, drives)
		}
		return nil, err
	}
	p.f.stats.missed.Add(uint64(missed))
	return drives, nil
}

// abortShards cancels the shards of a failed write and waits for their drives to discard them.
// Drives that take longer than slowDriveGrace finish in the background.
func (p *putOp) abortShards() {
	p.cancel()
	p.mu.Lock()
	p.finished, p.stop, p.failed = true, true, true
	p.encodeCond.Signal()
	p.inspectCond.Signal()
	p.writeCond.Broadcast()
	running := p.running
	p.mu.Unlock()
	if running == 0 {
		return
	}
	timeout := time.NewTimer(slowDriveGrace)
	defer timeout.Stop()
	for running > 0 {
		select {
		case <-p.wake:
		case <-timeout.C:
			p.mu.Lock()
			p.abandon(func(*shardWrite) bool { return true })
			p.mu.Unlock()
			return
		}
		p.mu.Lock()
		running = p.running
		p.mu.Unlock()
	}
}

// rollback deletes every shard that a failed write may have committed.
func (p *putOp) rollback(ctx context.Context, drives []id.Drive) {
	p.f.runCleanup(ctx, func(ctx context.Context) { p.deleteAllShards(ctx, drives) })
}

func (p *putOp) deleteAllShards(ctx context.Context, drives []id.Drive) {
	p.f.deleteOrLog(ctx, p.spec.Data.WithGeneration(p.spec.Generation), drives)
	p.mu.Lock()
	uncertain := p.uncertain
	p.mu.Unlock()
	for _, d := range uncertain {
		p.f.deleteUnusedShard(ctx, d.drive, d.shard)
	}
}

// uncertainShard is a shard that may be durable even though its Commit failed.
type uncertainShard struct {
	drive node.Drive
	shard node.Shard
}

// deleteUnusedShard deletes a shard that no record will reference. On failure the shard is left to
// the orphan sweep.
func (f *Fanout) deleteUnusedShard(ctx context.Context, drive node.Drive, s node.Shard) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := drive.Delete(ctx, []node.Shard{s}); err != nil {
		f.cfg.Logger.Warn("cannot delete an unused shard; it will be removed later", "shard", s, "error", err)
	}
}
