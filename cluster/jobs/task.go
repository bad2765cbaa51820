package jobs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/wait"
)

// task holds the state of a running Task.
type task struct {
	*job
	cancel   context.CancelFunc
	ended    atomic.Bool
	children map[any]*task  // by subject; accessed only by the task's steps
	running  sync.WaitGroup // the children

	// The remaining fields are guarded by job.mu.
	stepBegan time.Time      // zero between steps
	pause     *time.Duration // set by RunAgainIn
	paused    bool           // the last step returned ErrPaused
	waiting   int            // number of goroutines in Pace
	progress  progress
	failures  failures
}

type taskKey struct{}

// update calls change with the task of ctx locked. It does nothing if ctx has no task.
func update(ctx context.Context, change func(*task)) {
	if t, ok := ctx.Value(taskKey{}).(*task); ok {
		t.mu.Lock()
		defer t.mu.Unlock()
		change(t)
	}
}

// Supervise runs a subtask for each subject, and cancels the subtasks of all other subjects. It
// must be called with the context of a step. Subtasks belong to the job of that step, and end
// before its task does.
//
// A subtask that has ended is replaced only by the call after the one that notices the end. A step
// can therefore read its subjects and then call Supervise: the information from which a subtask is
// started is always newer than the changes of its predecessor.
func Supervise[S comparable](ctx context.Context, subjects []S, start func(S) Task) {
	supervise(ctx, ctx.Value(taskKey{}).(*task), subjects, start)
}

func supervise[S comparable](ctx context.Context, parent *task, subjects []S, start func(S) Task) {
	if parent.children == nil {
		parent.children = map[any]*task{}
	}
	for _, s := range subjects {
		if parent.children[s] == nil {
			parent.children[s] = parent.startChild(ctx, start(s))
		}
	}
	for s, child := range parent.children {
		if child.ended.Load() {
			delete(parent.children, s)
		} else if !slices.Contains(subjects, s.(S)) {
			child.cancel()
		}
	}
}

// RunSubtask runs a subtask in the calling goroutine, until a step returns ErrDone or ctx is done.
// ctx must be derived from the context of a step, but that step may have returned. RunSubtask is
// for work that starts on demand and cannot wait for the next call of Supervise.
func RunSubtask(ctx context.Context, spec Task) {
	ctx, child := ctx.Value(taskKey{}).(*task).newChild(ctx)
	child.run(ctx, spec)
}

func (t *task) startChild(ctx context.Context, spec Task) *task {
	ctx, child := t.newChild(ctx)
	t.running.Go(func() { child.run(ctx, spec) })
	return child
}

// newChild adds a task to the job, and returns the context for its steps.
func (t *task) newChild(ctx context.Context) (context.Context, *task) {
	child := &task{job: t.job}
	ctx, child.cancel = context.WithCancel(context.WithValue(ctx, taskKey{}, child))
	update(ctx, func(*task) { t.tasks[child] = struct{}{} })
	// A canceled task no longer counts, even if its step is blocked.
	context.AfterFunc(ctx, func() { update(ctx, func(*task) { delete(t.tasks, child) }) })
	return ctx, child
}

// run calls the steps of a task until the task ends.
func (t *task) run(ctx context.Context, spec Task) {
	for pause, more := spec.Delay, true; more && wait.SleepOrWake(ctx, pause, spec.Wake); {
		pause, more = t.runStep(ctx, spec.Step)
	}
	t.cancel()
	t.running.Wait()
	if spec.Stop != nil {
		spec.Stop()
	}
	t.ended.Store(true)
}

// runStep runs one step and records its result. It returns the pause before the next step, and
// reports whether there is a next step.
func (t *task) runStep(ctx context.Context, step func(context.Context) error) (pause time.Duration, more bool) {
	if t.slots != nil {
		if t.slots.Acquire(ctx, 1) != nil {
			return 0, false
		}
		defer t.slots.Release(1)
	}
	update(ctx, func(*task) { t.stepBegan, t.pause = time.Now(), nil })
	err := step(ctx)
	if err != nil && !errors.Is(err, ErrDone) && !errors.Is(err, ErrInterrupted) && !errors.Is(err, ErrPaused) {
		Fail(ctx, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && ctx.Err() == nil && t.progress.reported {
		t.lastSuccess = time.Now()
	}
	if t.paused = errors.Is(err, ErrPaused); err == nil || t.paused {
		t.failures = failures{}
	}
	t.stepBegan, t.progress.reported = time.Time{}, false
	if t.progress.done >= t.progress.total {
		t.progress = progress{}
	}
	switch {
	case errors.Is(err, ErrInterrupted):
	case t.pause != nil:
		pause = *t.pause
	case t.Interval > time.Minute:
		pause = t.Interval
	case t.failures.count > 0 && !t.NoBackoff:
		pause = wait.Backoff(t.failures.count, t.Interval, min(time.Minute, 60*t.Interval))
	default:
		pause = wait.NextTick(t.Interval)
	}
	return pause, !errors.Is(err, ErrDone)
}

// RunAgainIn sets the pause after the current step, instead of the interval or the backoff.
func RunAgainIn(ctx context.Context, pause time.Duration) {
	update(ctx, func(t *task) { t.pause = &pause })
}

// Warn logs an error that the step can work around. A job logs at most one warning in 10 minutes.
// Warn does nothing if err is nil or the step has been canceled.
func Warn(ctx context.Context, err error) {
	if t, ok := ctx.Value(taskKey{}).(*task); ok && err != nil && ctx.Err() == nil {
		t.warnings.Do(func() { t.logger.Warn("cannot finish a background job; will retry", "job", t.Name, "error", err) })
	}
}

// Fail logs an error and counts it as a failure of the task, as if the step had returned it. It is
// for a step that must retry without returning.
func Fail(ctx context.Context, err error) {
	Warn(ctx, err)
	update(ctx, func(t *task) { t.failures.add(err) })
}

// Advance reports that the step has finished n more units of work. If n is 0, it reports progress
// that cannot be counted.
func Advance(ctx context.Context, n int) {
	update(ctx, func(t *task) { t.progress.advance(t.progress.done + int64(n)) })
}

// SetProgress reports how many units of work are done, out of a total that is 0 if unknown. If done
// is less than total when the step returns, the task counts as running until a later step has
// finished the work, and as stalled if done stops changing.
func SetProgress(ctx context.Context, done, total int64) {
	update(ctx, func(t *task) {
		if p := &t.progress; done != p.done || total != p.total {
			if p.total == 0 { // resumed work must not raise the measured rate
				p.began = time.Time{}
			}
			p.total = total
			p.advance(done)
		}
	})
}

// Pace sleeps for d to enforce a rate limit, and then for as long as the job is paused. The call
// counts as progress. It returns ctx.Err() if ctx is done first.
func Pace(ctx context.Context, d time.Duration) error {
	var paused func() bool
	update(ctx, func(t *task) { paused, t.waiting = t.Paused, t.waiting+1 })
	defer update(ctx, func(t *task) { t.waiting--; t.progress.advance(t.progress.done) })
	err := wait.Sleep(ctx, d)
	for err == nil && paused != nil && paused() {
		err = wait.Sleep(ctx, wait.NextTick(pollInterval))
		update(ctx, func(t *task) { t.progress.began = time.Time{} }) // a pause must not lower the measured rate
	}
	return err
}
