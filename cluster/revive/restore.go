package revive

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// Sources provides access to the stored copies of the groups on all nodes.
type Sources interface {
	Sources(ctx context.Context) []replica.DriveSources
	Restore(ctx context.Context, request replica.RestoreRequest) error
}

const (
	// maxRestoreWait is how long Revive waits for a restore before it reports it as in progress.
	maxRestoreWait = 30 * time.Second
	// restoredElectionTimeout is how long a restored group may take to flush its state, apply its
	// log and elect a leader.
	restoredElectionTimeout = 10 * time.Minute
)

// restoreJob is a recovery that runs in the background, because copying a large group takes longer
// than a request may.
type restoreJob struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

// state reports whether the job is running, and otherwise returns its error. j may be nil.
func (j *restoreJob) state() (running bool, err error) {
	if j == nil {
		return false, nil
	}
	select {
	case <-j.done:
		return false, j.err
	default:
		return true, nil
	}
}

// Close cancels the restore that is in progress, if any.
func (r *Reviver) Close() {
	if job := r.job.Load(); job != nil {
		job.cancel()
	}
}

// startRestore recovers the confirmed groups in the background, and waits up to maxRestoreWait.
func (r *Reviver) startRestore(ctx context.Context, confirmed []LostGroup) (*LossReport, error) {
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	job, previous := &restoreJob{cancel: cancel, done: make(chan struct{})}, r.job.Load()
	if running, _ := previous.state(); running || !r.job.CompareAndSwap(previous, job) {
		cancel()
		return r.FindLosses(ctx)
	}
	go func() {
		defer close(job.done)
		defer cancel()
		if job.err = r.restoreGroups(background, confirmed); job.err != nil {
			r.cfg.Logger.Error("cannot restore the metadata", "error", job.err)
		}
	}()
	select {
	case <-job.done:
	case <-time.After(maxRestoreWait):
	case <-ctx.Done():
	}
	return r.FindLosses(ctx)
}

// restoreGroups recovers the system group first. A rollback is recorded there before it changes an
// object group, so that no background job can act on stale records without that knowledge.
func (r *Reviver) restoreGroups(ctx context.Context, confirmed []LostGroup) error {
	var restored []uint32
	if g := confirmed[0]; g.Number == meta.SystemGroup && g.Restore != nil {
		if err := r.restoreGroup(ctx, g); err != nil {
			return err
		}
		if err := r.awaitElections(ctx, []uint32{g.Number}); err != nil {
			return err
		}
		confirmed = confirmed[1:]
	}
	now, err := r.recoverGroups(ctx, confirmed)
	if err != nil {
		return err
	}
	var firstErr error
	for _, g := range confirmed {
		if g.Restore == nil {
			continue
		}
		if g.isRollback() {
			if now.lostGroup(meta.SystemGroup) != nil {
				firstErr = cmp.Or(firstErr, fmt.Errorf("group %d cannot be rolled back until group 0 has been recovered", g.Number))
				continue
			}
			if err := r.recordRollback(ctx); err != nil {
				return err
			}
		}
		firstErr, restored = cmp.Or(firstErr, r.restoreGroup(ctx, g)), append(restored, g.Number)
	}
	return cmp.Or(firstErr, r.awaitElections(ctx, restored))
}

func (r *Reviver) recordRollback(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reviveTimeout)
	defer cancel()
	for {
		err := r.cfg.RecordRollback(ctx, math.MaxUint64)
		if err == nil {
			return nil
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("cannot record the rollback in group 0: %w", err)
		}
	}
}

// resumeSystemGroup lets the nodes start with the recovered system group. A starting node waits for
// that before it runs its jobs, so any rollback of the group is recorded first. The group's index
// reveals a rollback, even if an earlier attempt was interrupted.
func (r *Reviver) resumeSystemGroup(ctx context.Context, g *raftgroup.GroupStatus) error {
	last := g.Last
	for _, one := range g.Replicas {
		last = max(last, one.Last)
	}
	if since := last - last%replica.RollbackIndexJump; since > 0 {
		if err := r.cfg.RecordRollback(ctx, since); err != nil {
			return fmt.Errorf("cannot record the rollback in group 0: %w", err)
		}
	}
	return r.cfg.ResetStartTokens(ctx)
}

// restoreGroup carries out the confirmed plan of one group. If a source turns out to be damaged, it
// continues with another one, unless that would lose more than the operator has confirmed.
func (r *Reviver) restoreGroup(ctx context.Context, confirmed LostGroup) error {
	var tried []string
	var failed replica.Source // the last source that was tried
	var lastErr error
	for {
		now, err := r.FindLosses(ctx)
		if err != nil {
			return err
		}
		g := now.lostGroup(confirmed.Number)
		readFailed := slices.ContainsFunc(now.sources, func(s replica.Source) bool {
			return s.Key() == failed.Key() && (s.Error != "" || s.FailedReads > failed.FailedReads)
		})
		switch {
		case g == nil:
			return nil
		// After any other error the outcome is unknown, and a second rollback could split the group.
		case lastErr != nil && !readFailed:
			return lastErr
		case g.planKey() != confirmed.planKey():
			return cmp.Or(lastErr, fmt.Errorf("group %d: the available drives or copies have changed", g.Number))
		case slices.Contains(tried, g.Restore.Source.Key()):
			return fmt.Errorf("%w; check the disk, and repeat the command", lastErr)
		}
		s := g.Restore.Source
		r.cfg.Logger.Warn("restoring a metadata group", "group", g.Number, "source", s.Kind, "drive", s.Drive, "path", s.Path, "rollback", g.Restore.Rollback)
		if err = r.cfg.Sources.Restore(ctx, g.Restore.request); err == nil {
			return nil
		}
		r.cfg.Logger.Warn("cannot restore a metadata group from a stored copy", "group", g.Number, "path", s.Path, "error", err)
		tried, failed, lastErr = append(tried, s.Key()), s, fmt.Errorf("group %d: %w", g.Number, err)
	}
}

// awaitElections waits until each of the groups has a leader or needs another recovery.
func (r *Reviver) awaitElections(ctx context.Context, groups []uint32) error {
	for end := time.Now().Add(restoredElectionTimeout); time.Now().Before(end); {
		now := r.assessGroups(ctx)
		if !slices.ContainsFunc(groups, func(g uint32) bool { return now.status.Groups[g].Leader.IsZero() && now.lostGroup(g) == nil }) {
			return ctx.Err()
		}
		if err := wait.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return kind.Wrap(kind.Timeout, errNoElection, "timed out waiting for the restored metadata groups")
}
