package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/object"
)

const (
	// If the source is unreachable, the job makes maxAttempts attempts to import a bucket before it
	// moves on to the next bucket. The delay between attempts starts at initialBackoff and doubles
	// each time.
	initialBackoff, maxBackoff, maxAttempts = time.Second, 2 * time.Second, 3
	// saveTimeout is the timeout for saving the progress of a bucket.
	saveTimeout = 20 * time.Second
)

// jobRunner runs one import job on this node.
type jobRunner struct {
	i             *Importer
	name          string // name of the source
	done          chan struct{}
	source        *Source
	from          *remote
	local         *client.Client // local S3 API, authenticated as the bucket owner
	limit         limiter
	countDuration time.Duration // time spent counting stubs since the last pause
	userExport    *userExport   // nil until a bucket policy refers to a user or role
	wake          chan struct{} // interrupts sleep when the job changes

	mu      sync.Mutex
	job     Job
	cancel  context.CancelFunc // cancels the current round
	stopped bool
}

// updateJob replaces the runner's job with j. If necessary, it interrupts the current round of
// copying or the pause between rounds.
func (r *jobRunner) updateJob(j Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if (j.State == Switching && !j.SwitchRequestedAt.Equal(r.job.SwitchRequestedAt) || len(j.Buckets) < len(r.job.Buckets)) && r.cancel != nil {
		r.cancel() // start the final pass immediately, or stop writing to a skipped bucket
	}
	if !j.VerifyRequestedAt.Equal(r.job.VerifyRequestedAt) || len(j.Buckets) > len(r.job.Buckets) {
		wait.Signal(r.wake)
	}
	r.job = j
	r.limit.setRate(j.Rate)
}

// sleep pauses between passes. It returns early if an operator changes the job.
func (r *jobRunner) sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.wake:
	case <-ctx.Done():
	}
}

func (r *jobRunner) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	if r.cancel != nil {
		r.cancel()
	}
}

// beginRound starts a round, which consists of one pass over each bucket. It returns the current
// job and a context for the round. The context is canceled if a change to the job makes the round
// obsolete. The last result is false if the runner has been stopped.
func (r *jobRunner) beginRound(ctx context.Context) (Job, context.Context, context.CancelFunc, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, r.cancel = context.WithCancel(ctx)
	return r.job, ctx, r.cancel, !r.stopped
}

// loop runs passes over all buckets repeatedly until the job finishes or is stopped.
func (r *jobRunner) loop(ctx context.Context) {
	defer close(r.done)
	log := r.i.cfg.Logger.With("source", r.name)
	log.Info("running import on this node")
	for ctx.Err() == nil {
		job, round, cancel, ok := r.beginRound(ctx)
		if !ok {
			cancel()
			return
		}
		failed, err := int64(0), error(nil)
		// Do not run a pass once the buckets are being made writable, because it would overwrite
		// objects written by clients.
		if !job.isOpeningBuckets() {
			failed, err = r.runRound(round, &job)
		}
		switch {
		case err == nil && job.State == Switched:
			if r.waitForNextBackfill(round, job.Source) {
				cancel()
				return
			}
		case round.Err() != nil:
		case err != nil:
			log.Warn("cannot finish the import pass; will retry", "error", err)
			r.sleep(round, r.i.cfg.PassInterval)
		case job.State == Switching && (failed == 0 || job.Force):
			if err := r.completeSwitch(round, &job); err != nil {
				log.Warn("cannot switch imported buckets to this cluster; will retry", "error", err)
				_ = wait.Sleep(round, initialBackoff)
				break
			}
			log.Info("imported buckets now accept writes")
			cancel()
			return
		case job.State == Switching:
			log.Warn("cannot complete the import because some objects cannot be copied", "keys", failed)
			r.sleep(round, r.i.cfg.PassInterval)
		default:
			r.sleep(round, r.i.cfg.PassInterval)
		}
		cancel()
	}
}

// connect reloads the source definition and replaces the connection.
func (r *jobRunner) connect(ctx context.Context, source string) error {
	s, key, err := r.i.loadSource(ctx, source)
	if err != nil {
		return err
	}
	from, err := r.i.connectTo(ctx, s, key)
	if err != nil {
		return err
	}
	if r.from != nil {
		r.from.Close()
	}
	r.source, r.from, r.local = s, from, from.ownerClient
	return nil
}

// runRound runs one pass over each bucket, and continues with the next bucket if a pass fails. It
// returns the number of keys that could not be copied, and the first error.
func (r *jobRunner) runRound(ctx context.Context, job *Job) (failed int64, err error) {
	if err := r.connect(ctx, job.Source); err != nil {
		return 0, err
	}
	states, err := r.i.loadBucketStates(ctx, job.Source)
	if err != nil {
		return 0, err
	}
	var first error
	names := job.Buckets
	if job.State == Switched { // skipped buckets may also have stubs to backfill
		names = union(names, slices.Collect(maps.Keys(states)))
	}
	for _, name := range names {
		m := states[name]
		if m == nil {
			m = &BucketState{Source: job.Source, Bucket: name}
		}
		if job.State == Switching && m.Current.Ended.IsZero() && !m.Current.SwitchRequestedAt.Equal(job.SwitchRequestedAt) {
			m.Current = Pass{Number: m.Current.Number} // restart, because keys already compared may have changed
		}
		step := r.syncBucket
		if job.State == Switched {
			step = r.backfillBucket
		}
		if err := r.retryWhileUnavailable(ctx, m, func() error { return step(ctx, job, m) }); err != nil {
			if ctx.Err() != nil {
				return failed, ctx.Err()
			}
			if first == nil {
				first = fmt.Errorf("bucket %s: %w", name, err)
			}
			continue
		}
		if m.Last != nil {
			failed += m.Last.Failed
		}
	}
	return failed, first
}

// retryWhileUnavailable calls fn and retries while the source is unreachable, up to maxAttempts
// calls in total. It records each error in the bucket's state.
func (r *jobRunner) retryWhileUnavailable(ctx context.Context, state *BucketState, fn func() error) error {
	for n := 1; ; n++ {
		err := fn()
		if err != nil && ctx.Err() == nil {
			state.WaitReason = err.Error()
			r.saveProgress(ctx, state)
		}
		if !errors.Is(err, client.ErrUnavailable) || n == maxAttempts {
			return err
		}
		_ = wait.Sleep(ctx, wait.Backoff(n, initialBackoff, maxBackoff))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// syncBucket starts or resumes a pass over a bucket.
func (r *jobRunner) syncBucket(ctx context.Context, job *Job, state *BucketState) error {
	if job.State != Switched {
		if err := r.claimBucket(ctx, state); err != nil {
			return err
		}
	}
	if state.Current.Began.IsZero() || !state.Current.Ended.IsZero() {
		next := state.nextPass(job)
		if err := r.preparePass(ctx, job, state); err != nil {
			return err
		}
		state.Current = next
	}
	if state.Total == nil {
		counting, cancel := context.WithTimeout(ctx, planTimeout)
		total := r.from.countBucket(counting, state.Bucket)
		cancel()
		state.Total = &total
	}
	state.WaitReason = ""
	r.saveProgress(ctx, state)
	c, err := r.newCopier(ctx, job, state)
	if err != nil {
		return err
	}
	before := state.Current
	err = c.runPass(ctx, &state.Current, job.Parallel, func(p Pass) {
		state.Current = p
		state.Versions, state.Bytes = state.Versions+p.Versions-before.Versions, state.Bytes+p.Bytes-before.Bytes
		before = p
		r.saveProgress(ctx, state)
	})
	if err != nil {
		return err
	}
	state.Current.Ended = time.Now().UTC()
	last := state.Current
	state.Last = &last
	if last.FullVerify {
		if state.DifferingSettings, err = r.diffSettings(ctx, state.Bucket, job.State == Switched); err != nil {
			return err
		}
		state.Verified = &last
	}
	r.saveProgress(ctx, state)
	return nil
}

func (r *jobRunner) newCopier(ctx context.Context, job *Job, state *BucketState) (*copier, error) {
	b, err := r.i.cfg.Engine.HeadBucket(ctx, state.Bucket)
	return &copier{from: r.from, to: r.i.cfg.Engine, bucket: state.Bucket, source: job.Source, throttle: r.limit.wait, verify: state.Current.FullVerify,
		verifyOnly: job.State == Switched, deferLargeObjects: job.State == Switching, objectLock: b.ObjectLock}, err
}

// nextPass returns the initial state of the next pass. Its start time is never earlier than
// job.VerifyRequestedAt, even if that timestamp came from a node whose clock is ahead. This is
// necessary because a caller that requests a verification waits for a pass with a later start time.
func (s *BucketState) nextPass(job *Job) Pass {
	p := Pass{Number: s.Current.Number + 1, Began: time.Now().UTC(), FullVerify: s.needsVerification(job), SwitchRequestedAt: job.SwitchRequestedAt}
	if p.Began.Before(job.VerifyRequestedAt) {
		p.Began = job.VerifyRequestedAt
	}
	return p
}

// needsVerification reports whether a requested full verification has yet to be completed. If a
// verification finds failures during the switch to this cluster, it must be repeated, because a
// regular pass would not detect them.
func (s *BucketState) needsVerification(job *Job) bool {
	if job.VerifyRequestedAt.IsZero() || !slices.Contains(job.Buckets, s.Bucket) {
		return false
	}
	return s.Verified == nil || s.Verified.Began.Before(job.VerifyRequestedAt) || job.State == Switching && s.Verified.SwitchRequestedAt.Equal(job.SwitchRequestedAt) && s.Verified.Failed > 0
}

// preparePass aborts stale uploads, imports the bucket settings and checks permissions. It does
// nothing once clients have switched to this cluster.
func (r *jobRunner) preparePass(ctx context.Context, job *Job, state *BucketState) error {
	if job.State == Switched {
		return nil
	}
	if err := r.abortStaleUploads(ctx, state.Bucket); err != nil {
		return err
	}
	if err := r.importInitialSettings(ctx, state, job.State == Switching); err != nil {
		return err
	}
	lost, err := r.from.checkTagAndLockAccess(ctx, state.Bucket)
	state.Settings = append(state.Settings, lost...)
	return err
}

// abortStaleUploads aborts the multipart uploads left behind by a node that crashed while importing
// an object.
func (r *jobRunner) abortStaleUploads(ctx context.Context, bucket string) error {
	page, err := r.i.cfg.Engine.ListUploads(ctx, object.ListUploadsRequest{Bucket: bucket, Limit: object.MaxListKeys})
	if err != nil {
		return err
	}
	for _, u := range page.Entries {
		if u.Initiator != object.AdoptionInitiator {
			continue
		}
		if err := r.i.cfg.Engine.AbortUpload(ctx, bucket, u.Key, u.UploadID); err != nil && !kind.Is(err, kind.NoSuchUpload) {
			return err
		}
	}
	return nil
}

// saveProgress persists the state of a bucket, even if ctx is canceled. It logs errors instead of
// returning them, because a failed save only causes some work to be repeated.
func (r *jobRunner) saveProgress(ctx context.Context, state *BucketState) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	if err := r.i.saveBucketState(ctx, state); err != nil {
		r.i.cfg.Logger.Debug("cannot save import progress", "bucket", state.Bucket, "error", err)
	}
}

// limiter limits the copy rate in bytes per second.
type limiter struct {
	mu        sync.Mutex
	rate      int64     // bytes per second; 0 means unlimited
	nextStart time.Time // earliest start of the next transfer
}

func (l *limiter) setRate(rate int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = rate
}

// wait blocks until a transfer of n bytes may start.
func (l *limiter) wait(ctx context.Context, n int64) error {
	l.mu.Lock()
	if l.rate == 0 {
		l.mu.Unlock()
		return ctx.Err()
	}
	now := time.Now()
	if l.nextStart.Before(now) {
		l.nextStart = now
	}
	delay := l.nextStart.Sub(now)
	l.nextStart = l.nextStart.Add(time.Duration(float64(n) / float64(l.rate) * float64(time.Second)))
	l.mu.Unlock()
	if delay > 0 {
		_ = wait.Sleep(ctx, delay)
	}
	return ctx.Err()
}
