package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/wait"
)

// completeSwitch opens the buckets for writes after the final pass. It first records durably that
// the final pass has ended. If it is then interrupted, the next leader opens the remaining buckets
// instead of running another pass, which would overwrite client writes.
func (r *jobRunner) completeSwitch(ctx context.Context, passed *Job) error {
	job, err := r.i.modifyJob(ctx, passed.Source, func(j *Job) error {
		if j.State != Switching || !j.Asked.Equal(passed.Asked) || !slices.Equal(j.Buckets, passed.Buckets) {
			return errors.New("an operator changed the import during the final pass")
		}
		if j.Switched.IsZero() {
			j.Switched = time.Now().UTC()
		}
		return nil
	})
	if err != nil {
		return err
	}
	for {
		err := r.openBuckets(ctx, job)
		if err == nil {
			_, err = r.i.modifyJob(ctx, job.Source, func(j *Job) error {
				if j.isOpeningBuckets() {
					j.State, j.Switched = Switched, time.Now().UTC()
				}
				return nil
			})
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		r.i.cfg.Logger.Warn("cannot open all imported buckets for writes; will retry", "source", job.Source, "error", err)
		_ = wait.Sleep(ctx, initialBackoff)
	}
}

// openBuckets enables client writes to the job's buckets that are still read-only. A failure in one
// bucket does not block the others.
func (r *jobRunner) openBuckets(ctx context.Context, job *Job) error {
	if err := r.connect(ctx, job.Source); err != nil {
		return err
	}
	states, err := r.i.loadBucketStates(ctx, job.Source)
	if err != nil {
		return err
	}
	for _, name := range job.Buckets {
		m := states[name]
		if m == nil {
			m = &BucketState{Source: job.Source, Bucket: name}
		}
		if failed := r.openBucket(ctx, m); failed != nil {
			err = fmt.Errorf("bucket %s: %w", name, failed)
		}
	}
	return err
}

func (r *jobRunner) openBucket(ctx context.Context, m *BucketState) error {
	closed, err := r.i.isImporting(ctx, m.Source, m.Bucket)
	if err != nil || !closed {
		return err
	}
	err = r.retryWhileUnavailable(ctx, m, func() error { return r.importFinalSettings(ctx, m) })
	if err != nil && r.isForced() && ctx.Err() == nil {
		m.Settings, err = union(m.Settings, []string{fmt.Sprintf("lifecycle, notification, logging, replication or quota: %v", err)}), nil
	}
	if err != nil {
		return err
	}
	m.Waiting = ""
	if err := r.i.saveBucketState(ctx, m); err != nil { // save first, so that the bucket's stubs are backfilled later
		return err
	}
	return r.i.allowWrites(ctx, m.Bucket, nil)
}

// isForced reports whether the operator has asked to switch even if some keys or settings cannot be
// copied.
func (r *jobRunner) isForced() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.job.Force
}
