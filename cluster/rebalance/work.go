package rebalance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/planner"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
)

const (
	// transferWindow limits the combined stripe size of all concurrent re-encodings, each of which
	// buffers up to two stripes of each generation. A move takes a fixed share of it. maxReencodings
	// limits the number of concurrent re-encodings. Concurrency helps with small objects, because
	// concurrent commits share a disk sync. Both limits are multiplied by shardmove.DriveSet.Scale.
	transferWindow = 16 << 20
	maxReencodings = 32
	// maxStandbyLag is the standby lag above which re-encoding pauses in a group.
	maxStandbyLag = time.Minute
)

// pass carries out the moves and re-encodings of one group. Its memory is limited to one page of
// records and the steps in progress.
type pass struct {
	*groupScan
	urgentOnly bool
	policy     erasure.Policy
	began      time.Time
	tasks      sync.WaitGroup

	batch      []reencoding // attempts that have no generation yet
	batchBytes int64

	mu                 sync.Mutex
	done, failed       int64 // failed counts only re-encodings
	moveErr, encodeErr error
}

// work runs a pass, and decides what the scan does next.
func (s *groupScan) work(ctx context.Context) error {
	p := &pass{groupScan: s, urgentOnly: s.next == workingOnUrgent, policy: s.r.policy(), began: s.r.cfg.Now()}
	resumed := s.position.Worked != nil
	err := p.run(ctx)
	s.r.recordFailures(s.last, p.failed, p.encodeErr)
	switch {
	case p.done > 0 || isInterruption(err):
		s.next, s.failures, s.retryAt = surveying, 0, time.Time{}
	case err == nil && resumed: // the steps may lie before the cursor
	case err == nil && p.urgentOnly:
		s.next = workingOnAll
	default:
		s.next, s.retryAt = idle, s.r.cfg.Now().Add(wait.Backoff(s.failures, minRetryInterval, maxRetryInterval))
	}
	if err == nil && p.done == 0 {
		err = p.moveErr
	}
	return err
}

// run scans the records and waits for the steps that it has started. An interruption lets those steps
// finish, unless a drive has been lost: its rebuild must not wait for a rate limit.
func (p *pass) run(ctx context.Context) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	steps, cancelSteps := context.WithCancel(ctx)
	defer cancelSteps()
	scan, stopScan := context.WithCancelCause(steps)
	defer stopScan(nil)
	watcher.Go(func() {
		for wait.Sleep(steps, p.r.cfg.pollInterval) == nil {
			if err := p.checkScan(); errors.Is(err, errDriveLost) {
				stopScan(err)
				cancelSteps()
			} else if err != nil {
				stopScan(err)
			}
		}
	})
	err := p.eachPage(scan, &p.position.Worked, 1, func(page []fanout.Ref) error { return p.startPage(scan, steps, page) })
	for _, job := range p.batch {
		job.release(false)
	}
	p.tasks.Wait()
	if cause := context.Cause(scan); cause != nil {
		return cause
	}
	return err
}

// checkScan returns an error if the pass must start no more steps. After a change of the cluster, it
// first runs for as long as the next survey will take.
func (p *pass) checkScan() error {
	state, last := p.r.state.Load(), p.last
	outdated := last.partial || state.key.Topology != last.state.key.Topology || state.kicks != last.state.kicks
	switch {
	case state.hasLostSince(last.state):
		return errDriveLost
	case outdated && (!last.isLong() || p.r.cfg.Now().Sub(p.began) >= last.took), p.mustLookForLostShards():
		return errLayoutChanged
	}
	return p.checkSteps()
}

// checkSteps returns an error if the steps in progress must stop too.
func (p *pass) checkSteps() error {
	switch {
	case !p.r.leads(p.group):
		return errNotLeader
	case p.r.paused() || p.r.policy() != p.policy:
		return errLayoutChanged
	}
	return nil
}

// startPage starts the next step for each data ID of a page. The steps run with their own context.
func (p *pass) startPage(ctx, steps context.Context, page []fanout.Ref) error {
	r := p.r
	recoveries := sync.OnceValues(func() (cluster.Recoveries, error) { return cluster.SyncRecoveries(ctx, r.cfg.Metadata, nil) })
	wanted := func(step *planner.Step) bool {
		return isWork(step) && (step.Urgent || !p.urgentOnly) && !r.waitsForStandbys(p.group, step)
	}
	for _, ref := range page {
		step, release := r.space.claim(ref, p.last.repairStalled, wanted)
		for ; step.Reason == planner.Reclaiming; step, release = r.space.claim(ref, p.last.repairStalled, wanted) {
			if err := errors.Join(p.startBatch(ctx, steps), jobs.Pace(ctx, r.cfg.pollInterval)); err != nil {
				return err
			}
		}
		var err error
		switch {
		case release == nil:
		case step.Action == planner.Move:
			err = p.start(ctx, transferWindow/maxConcurrentMoves, release, func() { p.moveData(steps, ref, step, release) })
		case p.awaitsRelink(ctx, ref, recoveries):
			release(false)
		default:
			p.batch, p.batchBytes = append(p.batch, r.newReencoding(ref, step.To, release)), p.batchBytes+ref.Layout.Length
			if len(p.batch) == maxReencodings || p.batchBytes >= min(transferWindow, r.rateLimit()) {
				err = p.startBatch(ctx, steps)
			}
		}
		if err != nil {
			return err
		}
	}
	return p.startBatch(ctx, steps)
}

// awaitsRelink reports whether data may have been re-encoded before a rollback of the metadata. Repair
// adopts those shards, which is slow once a later generation has been reserved.
func (p *pass) awaitsRelink(ctx context.Context, ref fanout.Ref, recoveries func() (cluster.Recoveries, error)) bool {
	if all, _ := recoveries(); len(all) == 0 {
		return false
	}
	_, err := p.r.coordinator().Stat(ctx, ref.Drives[0], ref.Layout.Shard(ref.Data, 0))
	return kind.Is(err, kind.NotFound)
}

// start runs a step in the background once it fits into the window. If it fails, it releases the
// step's space.
func (p *pass) start(ctx context.Context, weight int64, release func(bool), step func()) error {
	weight = p.r.driveSets.Current().ScaleWeight(weight)
	err := acquire(ctx, p.r.window, weight)
	if err == nil {
		if err = p.checkScan(); err != nil {
			p.r.window.Release(weight)
		}
	}
	if err != nil {
		release(false)
		return err
	}
	p.tasks.Go(func() {
		defer p.r.window.Release(weight)
		step()
	})
	return nil
}

// startBatch reserves generations for the batch with one command, and starts its attempts.
func (p *pass) startBatch(ctx, steps context.Context) error {
	if len(p.batch) == 0 {
		return nil
	}
	ids := make([][]byte, len(p.batch))
	for i := range p.batch {
		ids[i] = p.batch[i].from.Data[:]
	}
	generations, err := p.r.coordinator().ReserveGenerations(ctx, p.group, ids)
	for i := 0; err == nil && i < len(generations); i++ {
		job := p.batch[0]
		if p.batch, p.batchBytes = p.batch[1:], 0; generations[i] == 0 { // the data has been deleted
			job.release(false)
			continue
		}
		job.to.Layout.Generation = uint16(generations[i])
		err = p.start(ctx, p.weight(&job), job.release, func() {
			err := p.r.reencode(steps, job, p.checkSteps)
			if job.release(err == nil); err == nil || steps.Err() == nil {
				p.recordReencoding(steps, &job, err)
			}
		})
	}
	return err
}

// weight returns the share of transferWindow that an attempt occupies. Under a low rate limit, the
// weight is scaled up so that the window holds only one second of work. Otherwise shard moves could
// time out while waiting for the rate limiter.
func (p *pass) weight(job *reencoding) int64 {
	from, to := job.from.Layout, job.to.Layout
	stripe := int64(max(from.BlockSize(0)*from.Shards(), to.BlockSize(0)*to.Shards()))
	stripe = stripe * transferWindow / min(transferWindow, max(1, p.r.rateLimit()/p.r.scale()))
	return min(transferWindow, max(stripe, transferWindow/maxReencodings))
}

// recordReencoding counts the outcome of an attempt.
func (p *pass) recordReencoding(ctx context.Context, job *reencoding, err error) {
	if errors.Is(err, errDataChanged) || isInterruption(err) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.done++
		p.r.recordReencoded(job.targetBytes())
		jobs.Advance(ctx, 1)
		return
	}
	p.failed, p.encodeErr = p.failed+1, fmt.Errorf("data %s: %w", job.from.Data, err)
	jobs.Warn(ctx, fmt.Errorf("re-encode with scheme %s: %w", job.to.Layout.Scheme, p.encodeErr))
}

// moveData carries out a move, and the further moves that the data needs. It moves one shard at a
// time, because each record update succeeds only if the whole record is unchanged. This also minimizes
// the impact on readers that hold an older record.
func (p *pass) moveData(ctx context.Context, ref fanout.Ref, step planner.Step, release func(bool)) {
	r := p.r
	defer jobs.Advance(ctx, 1)
	for moves := 1; release != nil; moves++ {
		m := relocation{index: step.Moves[0].Index, from: ref.Drives[step.Moves[0].Index], to: step.Moves[0].To}
		err := errOldCopyOnTarget
		if !r.leftovers.existsOnTarget(ref, m) {
			err = r.relocate(ctx, ref, m)
		}
		release(err == nil)
		p.recordMove(ctx, ref, m, err)
		if err != nil || moves == len(ref.Drives) || p.checkScan() != nil {
			return
		}
		ref.Drives = append(ref.Drives[:0:0], ref.Drives...)
		ref.Drives[m.index] = m.to
		step, release = r.space.claim(ref, p.last.repairStalled, func(s *planner.Step) bool { return s.Action == planner.Move && (s.Urgent || !p.urgentOnly) })
	}
}

var errOldCopyOnTarget = errors.New("rebalance: the target drive still has an old copy of the shard")

// recordMove counts the outcome of a move.
func (p *pass) recordMove(ctx context.Context, ref fanout.Ref, m relocation, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.done++
		p.r.recordMove(p.last, m, ref.Layout.ShardLen())
	// The move was canceled or has to wait, or the data was changed or deleted concurrently.
	case ctx.Err() != nil, errors.Is(err, errOldCopyOnTarget), kind.Is(err, kind.Conflict), kind.Is(err, kind.NotFound):
	case kind.Is(err, kind.Full):
		p.r.space.markFull(m.to)
	default:
		p.moveErr = fmt.Errorf("move shard %s from drive %s to %s: %w", relocatedShard(ref, m), m.from, m.to, err)
		jobs.Warn(ctx, p.moveErr)
	}
}
