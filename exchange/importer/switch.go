package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/wait"
)

// completeSwitch makes the buckets writable after the final pass. Before doing so, it durably
// records that the final pass has ended. If this node is interrupted, the next leader then
// continues with the remaining buckets. Without the record it would run another pass and overwrite
// objects written by clients.
func (r *jobRunner) completeSwitch(ctx context.Context, finalPassJob *Job) error {
	job, err := r.i.modifyJob(ctx, finalPassJob.Source, func(j *Job) error {
		if j.State != Switching || !j.SwitchRequestedAt.Equal(finalPassJob.SwitchRequestedAt) || !slices.Equal(j.Buckets, finalPassJob.Buckets) {
			return errors.New("the import was modified during the final pass")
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
		jobs.Fail(ctx, fmt.Errorf("source %s: enable writes: %w", job.Source, err))
		_ = wait.Sleep(ctx, initialBackoff)
	}
}

// openBuckets lets clients write to all of the job's buckets that are still read-only. If it fails
// for one bucket, it continues with the others.
func (r *jobRunner) openBuckets(ctx context.Context, job *Job) error {
	if err := r.connect(ctx, job.Source); err != nil {
		return err
	}
	states, err := r.i.loadBucketStates(ctx, job.Source)
	if err != nil {
		return err
	}
	for _, name := range job.Buckets {
		m := cmp.Or(states[name], &BucketState{Source: job.Source, Bucket: name})
		if failed := r.openBucket(ctx, m); failed != nil {
			err = fmt.Errorf("bucket %s: %w", name, failed)
		}
	}
	return err
}

func (r *jobRunner) openBucket(ctx context.Context, state *BucketState) error {
	closed, err := r.i.isImporting(ctx, state.Source, state.Bucket)
	if err != nil || !closed {
		return err
	}
	err = r.retryWhileUnavailable(ctx, state, func() error { return r.importFinalSettings(ctx, state) })
	if job := r.currentJob(); err != nil && job.Force && job.Takeover == nil && !isTemporary(err) && ctx.Err() == nil {
		state.Settings, err = union(state.Settings, []string{fmt.Sprintf("lifecycle, notification, logging, replication or quota: %v", err)}), nil
	}
	if err != nil {
		return err
	}
	state.WaitReason = ""
	if r.currentJob().Takeover != nil {
		state.Scan = state.Last
	} else if state.Last != nil && state.Last.Failed == 0 {
		state.FinalDigest = state.Last.Digest
	}
	if err := r.i.saveBucketState(ctx, state); err != nil { // save first, so that the bucket's stubs are backfilled later
		return err
	}
	return r.i.allowWrites(ctx, state.Bucket, nil)
}
