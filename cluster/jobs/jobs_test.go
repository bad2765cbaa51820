package jobs

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/wait"
	"holdfast/meta/documents"
)

// testNode is a Runner on a node with three object groups.
type testNode struct {
	*Runner
	t     *testing.T
	leads [4]atomic.Bool
	log   bytes.Buffer // read it only after stop
	stop  func()
}

func (n *testNode) Groups() uint32             { return 3 }
func (n *testNode) IsLeader(group uint32) bool { return n.leads[group].Load() }

func start(t *testing.T, jobs ...Job) *testNode {
	n := &testNode{t: t}
	n.Runner = New(n, slog.New(slog.NewTextHandler(&n.log, nil)))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx, jobs...) })
	n.stop = func() { cancel(); running.Wait() }
	t.Cleanup(n.stop)
	return n
}

// after advances the clock, and checks the state of the first job.
func (n *testNode) after(d time.Duration, want State) Status {
	n.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	s := n.Statuses()[0]
	if s.State != want || s.State != Running && s.SecondsLeft != 0 {
		n.t.Fatalf("after %s: %+v, want %s", d, s, want)
	}
	return s
}

func jobWith(scope Scope, step func(context.Context) error) Job {
	return Job{Name: "test", Unit: "object", Scope: scope, Interval: time.Second, Start: func(uint32) Task { return Task{Step: step} }}
}

func block(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestNoBackoffKeepsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int64
		job := jobWith(Node, func(context.Context) error { steps.Add(1); return errors.New("no") })
		job.NoBackoff = true
		if start(t, job).after(10*time.Minute, Failing); steps.Load() != 601 {
			t.Errorf("%d steps in 10 minutes, want one per second", steps.Load())
		}
	})
}

func TestEndedTaskIsReplacedAtNextPoll(t *testing.T) {
	for _, scope := range []Scope{Node, SystemGroup} {
		synctest.Test(t, func(t *testing.T) {
			var steps atomic.Int64
			n := start(t, jobWith(scope, func(context.Context) error { steps.Add(1); return ErrDone }))
			n.leads[0].Store(true)
			if n.after(time.Minute, Idle); steps.Load() < 60 {
				t.Errorf("scope %d: %d tasks in a minute, want one per second", scope, steps.Load())
			}
		})
	}
}

func TestTasksFollowLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var active [3][4]atomic.Bool
		var all []Job
		for scope, name := range []string{Node: "c", SystemGroup: "b", ObjectGroups: "a"} {
			all = append(all, Job{Name: name, Scope: Scope(scope), Interval: time.Hour, Start: func(g uint32) Task {
				active[scope][g].Store(true)
				return Task{Step: block, Stop: func() { active[scope][g].Store(false) }}
			}})
		}
		n := start(t, all...)
		for _, led := range [][]int{{}, {0, 2}, {1, 2, 3}, {0}} {
			for g := range n.leads {
				n.leads[g].Store(slices.Contains(led, g))
			}
			n.after(2*time.Second, Idle)
			for g := range n.leads {
				got := [3]bool{active[Node][g].Load(), active[SystemGroup][g].Load(), active[ObjectGroups][g].Load()}
				if leads := n.leads[g].Load(); got != [3]bool{g == 0, g == 0 && leads, g > 0 && leads} {
					t.Errorf("leading %v: the tasks of group %d by scope are %v", led, g, got)
				}
			}
		}
		if s := n.Statuses(); len(s) != 3 || s[0].Name+s[1].Name+s[2].Name != "abc" {
			t.Errorf("statuses: %+v", s)
		}
		if n.stop(); n.log.Len() > 0 {
			t.Errorf("a cancellation was logged: %s", &n.log)
		}
	})
}

func TestNoStepStartsAfterLeadershipIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int64
		wake := make(chan struct{}, 1)
		n := start(t, Job{Scope: ObjectGroups, Interval: time.Hour, Start: func(uint32) Task {
			return Task{Wake: wake, Step: func(context.Context) error { steps.Add(1); return nil }}
		}})
		n.leads[1].Store(true)
		n.after(1500*time.Millisecond, Idle)
		n.leads[1].Store(false)
		wait.Signal(wake) // before the next poll
		if n.after(time.Minute, Idle); steps.Load() != 1 {
			t.Errorf("%d steps, want 1", steps.Load())
		}
	})
}

func TestOnlyLastingFailuresAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healthy atomic.Bool
		var steps atomic.Int64
		n := start(t, jobWith(ObjectGroups, func(ctx context.Context) error {
			if steps.Add(1); !healthy.Load() {
				return errors.New("no quorum")
			}
			Advance(ctx, 1)
			return nil
		}))
		began := time.Now()
		n.leads[1].Store(true)
		n.after(4*time.Minute, Idle)
		if s := n.after(11*time.Minute, Failing); s.LastError != "no quorum" || s.Since.Sub(began) > 2*time.Second || !s.LastSuccess.IsZero() {
			t.Errorf("%+v", s)
		}
		if got := steps.Load(); got < 15 || got > 30 {
			t.Errorf("%d attempts in 15 minutes", got)
		}
		healthy.Store(true)
		if s := n.after(time.Minute, Idle); s.LastError != "" || !s.Since.IsZero() || s.LastSuccess.IsZero() {
			t.Errorf("after a success: %+v", s)
		}
		if n.stop(); strings.Count(n.log.String(), "level=WARN") != 2 {
			t.Errorf("want two warnings in 15 minutes:\n%s", &n.log)
		}
	})
}

func TestFailureClearsWhenGroupMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		n := start(t, jobWith(ObjectGroups, func(ctx context.Context) error {
			for range 10 {
				Fail(ctx, errors.New("disk error"))
				time.Sleep(time.Minute)
			}
			<-release // ignores the cancellation, like a call to a hung disk
			return nil
		}))
		n.leads[2].Store(true)
		n.after(11*time.Minute, Failing)
		n.leads[2].Store(false)
		n.after(2*time.Second, Idle)
	})
}

func TestSustainedProgressEndsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healthy atomic.Bool
		n := start(t, jobWith(Node, func(ctx context.Context) error {
			for Pace(ctx, time.Second) == nil && healthy.Load() {
				Advance(ctx, 1)
			}
			return errors.New("source is unreachable")
		}))
		n.after(10*time.Minute, Failing)
		healthy.Store(true)
		n.after(7*time.Minute, Running)
		healthy.Store(false)
		n.after(2*time.Second, Failing)
	})
}

func TestWaitingIsNotStalling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var paused atomic.Bool
		j := jobWith(Node, func(ctx context.Context) error {
			for done := range int64(100) {
				SetProgress(ctx, done, 1000)
				_ = Pace(ctx, time.Second)
			}
			_ = Pace(ctx, 5*time.Hour)
			return block(ctx)
		})
		j.Paused = paused.Load
		n := start(t, j)
		if s := n.after(50*time.Second, Running); s.Done != 50 || s.Total != 1000 || s.SecondsLeft != 950 || s.Unit != "object" {
			t.Errorf("%+v", s)
		}
		paused.Store(true)
		if s := n.after(24*time.Hour, Paused); s.Done != 50 {
			t.Errorf("the job continued during the pause: %+v", s)
		}
		paused.Store(false)
		if s := n.after(20*time.Second, Running); s.SecondsLeft < 850 || s.SecondsLeft > 1000 {
			t.Errorf("after the pause: %+v", s)
		}
		n.after(5*time.Hour+50*time.Minute, Running)
		if s := n.after(20*time.Minute, Stalled); time.Since(s.Since).Round(10*time.Minute) != 70*time.Minute {
			t.Errorf("%+v", s)
		}
	})
}

func TestUnfinishedWorkStallsAcrossSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var done atomic.Int64
		n := start(t, jobWith(Node, func(ctx context.Context) error {
			SetProgress(ctx, done.Load(), 10)
			return nil
		}))
		n.after(59*time.Minute, Running)
		n.after(2*time.Minute, Stalled)
		done.Store(5)
		n.after(time.Minute, Running)
		done.Store(10)
		n.after(2*time.Hour, Idle)
	})
}

func TestStepResultsDetermineSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, wake := time.Now(), make(chan struct{}, 1)
		results := []error{nil, ErrInterrupted, errors.New("failed"), nil, ErrPaused, ErrDone, nil}
		var minutes []int
		n := start(t, Job{Interval: time.Hour, Start: func(uint32) Task {
			return Task{Delay: 5 * time.Minute, Wake: wake, Step: func(ctx context.Context) error {
				if minutes = append(minutes, int(time.Since(began).Minutes())); len(minutes) == 4 {
					RunAgainIn(ctx, 10*time.Minute)
				}
				return results[len(minutes)-1]
			}}
		}})
		n.after(140*time.Minute, Paused)
		wait.Signal(wake)
		n.after(10*time.Minute, Idle)
		if n.stop(); !slices.Equal(minutes, []int{5, 65, 65, 125, 135, 140, 145}) {
			t.Errorf("steps ran at minutes %v", minutes)
		}
	})
}

func TestConcurrencyIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := jobWith(ObjectGroups, func(ctx context.Context) error {
			Advance(ctx, 1)
			return Pace(ctx, 24*time.Hour)
		})
		j.Concurrency = 2
		n := start(t, j)
		for g := range n.leads {
			n.leads[g].Store(true)
		}
		if s := n.after(2*time.Hour, Running); s.Done != 2 || s.Total != 0 {
			t.Errorf("%+v, want two steps, and the third not stalled", s)
		}
	})
}

// A subtask must not be restarted from information that was read before its predecessor ended.
func TestSubtaskRestartsFromFreshInformation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var finished atomic.Int64
		n := start(t, jobWith(Node, func(ctx context.Context) error {
			read := finished.Load()
			time.Sleep(time.Minute)
			Supervise(ctx, []string{"source"}, func(string) Task {
				return Task{Delay: 30 * time.Second, Step: func(context.Context) error {
					if finished.Add(1) != read+1 {
						t.Error("a subtask started from stale information")
					}
					return ErrDone
				}}
			})
			return nil
		}))
		if n.after(10*time.Minute, Idle); finished.Load() < 3 {
			t.Errorf("%d subtasks ran", finished.Load())
		}
	})
}

func TestMergeReportsWorstState(t *testing.T) {
	early, late := time.Unix(100, 0), time.Unix(200, 0)
	running := Status{Name: "scrub", Unit: "shard", State: Running, Done: 1, Total: 4, SecondsLeft: 9, LastSuccess: late, LastError: "once"}
	with := func(state State, since time.Time, message string) Status {
		return Status{Name: "scrub", Unit: "shard", State: state, Done: 2, Total: 6, Since: since, LastSuccess: early, LastError: message}
	}
	got := Merge(running, with(Failing, late, "new"), with(Failing, early, "old"), with(Stalled, time.Unix(1, 0), ""))
	if want := (Status{Name: "scrub", Unit: "shard", State: Failing, Done: 7, Total: 22, LastSuccess: late, Since: early, LastError: "old"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := Merge(Status{State: Idle}, running); got != running {
		t.Errorf("got %+v, want %+v", got, running)
	}
	if got := Merge(running, Status{State: Running, Done: 1}); got.Total != 0 || got.SecondsLeft != 0 {
		t.Errorf("with an unknown total: %+v", got)
	}
}

func TestExclusivePositionDetectsTakeover(t *testing.T) {
	ctx, groups := t.Context(), metatest.New(1)
	load := func(want int) *Position[int] {
		t.Helper()
		p := &Position[int]{Metadata: groups, Collection: "c", Name: "n", Exclusive: true}
		if got, err := p.Load(ctx); got != want || err != nil {
			t.Fatalf("loaded %d, %v; want %d", got, err, want)
		}
		return p
	}
	first, second := load(0), load(0)
	if !first.Save(ctx, 1) || second.Save(ctx, 2) || !load(1).Save(ctx, 3) || first.Save(ctx, 4) {
		t.Error("only the node that has seen the last position may replace it")
	}
	load(3)
	if err := documents.Put(ctx, groups, "c", "n", "not a number"); err != nil {
		t.Fatal(err)
	}
	if !load(0).Save(ctx, 5) {
		t.Error("cannot replace an invalid position")
	}
}
