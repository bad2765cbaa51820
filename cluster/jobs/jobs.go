// Package jobs runs a node's background jobs, and reports their progress and failures.
//
// A job consists of tasks: one per node, or one for each group that the node leads. The Runner
// starts and cancels the tasks as leadership changes, and calls the step function of each task
// repeatedly, with a backoff after errors. Leadership is checked before each step and once per
// second, so two nodes can briefly run a step for the same group. A step that deletes data must not
// rely on being the only one.
//
// The context of a step identifies its task. The step passes the context to the functions of this
// package to report progress and to limit its rate. With any other context, these functions record
// nothing, so the same code can also serve a request.
//
// A task is failing if it has failed 3 times, over at least 5 minutes, without a successful step in
// between. It is stalled if it has work in progress, is neither paused nor waiting in Pace, and has
// made no progress for Job.StallAfter. Both states end with the task, and are not stored.
//
// Package cluster/growth is a small example of a job.
package jobs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"holdfast/internal/wait"
	"holdfast/meta"
)

// Scope determines which tasks of a job a node runs.
type Scope int

// The scopes of a job.
const (
	Node         Scope = iota // one task on every node
	SystemGroup               // one task on the leader of the system group
	ObjectGroups              // one task for each object group, on the group's leader
)

// Job describes a background job.
type Job struct {
	Name  string
	Unit  string // what the progress counts, as a singular noun
	Scope Scope
	// Interval is the pause between the steps of a task, and must be positive. Intervals of up to a
	// minute are aligned to the clock; see package wait. After errors, the pause doubles up to a
	// minute or 60 intervals, whichever is less.
	Interval time.Duration
	// NoBackoff keeps the pause at Interval after errors. It is for a job whose failed step may
	// still do urgent work, or must resume as soon as the cause is gone.
	NoBackoff bool
	// Concurrency is the maximum number of steps that run concurrently. Zero means no limit.
	Concurrency int64
	// StallAfter is how long a task may make no progress. The default is 1 hour.
	StallAfter time.Duration
	// Paused, if not nil, reports whether an operator has paused the job. Pace blocks while it does.
	Paused func() bool
	// Start creates the task for a group that this node has started to lead. The group is 0 unless
	// the scope is ObjectGroups.
	Start func(group uint32) Task
}

// Task is the part of a job that runs for one subject, such as a group.
type Task struct {
	// Step does the work that is due, if any. Its context is canceled when the task ends.
	Step func(ctx context.Context) error
	// Delay is the time before the first step.
	Delay time.Duration
	// Wake, if not nil, ends the pause before the next step.
	Wake <-chan struct{}
	// Stop, if not nil, is called after the last step has returned.
	Stop func()
}

// A step returns one of these errors if it has neither succeeded nor failed.
var (
	// ErrDone ends the task. If the node should still run it, a new task is started.
	ErrDone = errors.New("jobs: the task has ended")
	// ErrInterrupted starts the next step immediately.
	ErrInterrupted = errors.New("jobs: the step was interrupted")
	// ErrPaused marks the task as paused until its next step has returned or made progress.
	ErrPaused = errors.New("jobs: the task is paused")
)

const (
	// pollInterval is how often leadership and Job.Paused are checked.
	pollInterval = time.Second
	// warningInterval is the minimum time between the warnings of a job.
	warningInterval = 10 * time.Minute
)

// Groups provides the leadership of the metadata groups. It is implemented by *replica.Host.
type Groups interface {
	Groups() uint32 // the number of object groups
	IsLeader(group uint32) bool
}

// Runner runs the jobs of one node.
type Runner struct {
	groups Groups
	logger *slog.Logger

	mu   sync.Mutex
	jobs []*job
}

// job holds the state that the tasks of a Job share.
type job struct {
	Job
	logger   *slog.Logger
	slots    *semaphore.Weighted // nil without a limit
	warnings rate.Sometimes

	mu          sync.Mutex // also guards the state of the tasks
	tasks       map[*task]struct{}
	lastSuccess time.Time
}

// New returns a Runner.
func New(groups Groups, logger *slog.Logger) *Runner {
	return &Runner{groups: groups, logger: logger}
}

// Run runs jobs until ctx is done and their steps have returned. Jobs that start or stop at
// different times can be passed to concurrent calls.
func (r *Runner) Run(ctx context.Context, jobs ...Job) {
	var running sync.WaitGroup
	for _, spec := range jobs {
		j := &job{Job: spec, logger: r.logger, warnings: rate.Sometimes{Interval: warningInterval}, tasks: map[*task]struct{}{}}
		j.StallAfter = cmp.Or(j.StallAfter, time.Hour)
		if j.Concurrency > 0 {
			j.slots = semaphore.NewWeighted(j.Concurrency)
		}
		r.mu.Lock()
		r.jobs = append(r.jobs, j)
		r.mu.Unlock()
		running.Go(func() { r.followLeadership(ctx, j) })
	}
	running.Wait()
}

// followLeadership starts and cancels the tasks of a job until ctx is done.
func (r *Runner) followLeadership(ctx context.Context, j *job) {
	first, last := meta.SystemGroup, meta.SystemGroup
	if j.Scope == ObjectGroups {
		first, last = first+1, r.groups.Groups()
	}
	leads := func(group uint32) bool { return j.Scope == Node || r.groups.IsLeader(group) }
	start := func(group uint32) Task {
		t := j.Start(group)
		step := t.Step
		t.Step = func(ctx context.Context) error {
			if !leads(group) {
				return ErrDone
			}
			return step(ctx)
		}
		return t
	}
	root := &task{job: j}
	defer root.running.Wait()
	for ctx.Err() == nil {
		var led []uint32
		for g := first; g <= last; g++ {
			if leads(g) {
				led = append(led, g)
			}
		}
		// Unlike the subjects of a step, leadership does not depend on the changes of an ended
		// task.
		maps.DeleteFunc(root.children, func(_ any, t *task) bool { return t.ended.Load() })
		supervise(ctx, root, led, start)
		if j.Scope == Node { // there is no leadership to poll
			root.running.Wait()
		}
		_ = wait.Sleep(ctx, wait.NextTick(min(j.Interval, pollInterval)))
	}
}

// Statuses returns the status of each job on this node, sorted by name.
func (r *Runner) Statuses() (all []Status) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, j := range r.jobs {
		all = append(all, j.status())
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
