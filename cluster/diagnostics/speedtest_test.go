package diagnostics

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/node/drive"
)

// fakeNode is a node with one drive, in a cluster whose other node is down.
type fakeNode struct {
	*Node
	view          cluster.View
	hang          chan struct{} // if not nil, blocks the drive until it is closed
	failAt        int64         // number of the PUT that fails
	puts, deletes atomic.Int64
}

func newFakeNode(free int64) *fakeNode {
	f := &fakeNode{view: cluster.View{
		Scheme: erasure.Scheme{K: 2, M: 1},
		Nodes:  []cluster.NodeView{{ID: id.Node{1}, Name: "up", Local: true, Alive: true}, {ID: id.Node{2}, Name: "down"}},
		Drives: []cluster.DriveView{{Node: id.Node{1}, Alive: true, Status: node.Status{Path: "/d", FreeBytes: free, ReserveBytes: 256 * mib}}},
	}}
	f.Node = &Node{cfg: Config{
		View:  func() *cluster.View { return &f.view },
		Drive: func(id.Drive) (Drive, bool) { return f, true },
		Put: func(ctx context.Context, _ io.Reader, _ int64) (Object, error) {
			if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
				return nil, err
			}
			if f.failAt > 0 && f.puts.Load() >= f.failAt {
				return nil, errors.New("no quorum")
			}
			f.puts.Add(1)
			return f, nil
		},
	}}
	return f
}

func (f *fakeNode) MeasureSpeed(ctx context.Context, d time.Duration) (drive.Speed, error) {
	if f.hang != nil {
		<-f.hang
	}
	return drive.Speed{Write: 1}, wait.Sleep(ctx, d)
}

func (f *fakeNode) CommitTime() time.Duration { return time.Millisecond }
func (f *fakeNode) Delete(context.Context)    { f.deletes.Add(1) }
func (f *fakeNode) Get(ctx context.Context, _ io.Writer) error {
	return wait.Sleep(ctx, 50*time.Millisecond)
}

func testOptions() Options {
	return Options{Duration: 5 * time.Second, ObjectSize: mib, Concurrency: 2}
}

func TestObjectsStepMeasuresAndNamesMissingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := newFakeNode(1<<40).RunStep(t.Context(), "run", StepObjects, testOptions())
		if err != nil || r.Objects.Put != 20*mib || r.Objects.Get != 40*mib {
			t.Errorf("got %+v, %v; want 20 and 40 MiB/s", r.Objects, err)
		}
		if len(r.Skipped) != 1 || r.Skipped[0] != (Skipped{"node down", "the node is unreachable"}) {
			t.Errorf("skipped %v", r.Skipped)
		}
	})
}

func TestObjectsStepUsesOnlySpareSpace(t *testing.T) {
	for free, want := range map[int64]int64{300 * mib: 0, 515 * mib: 0, 592 * mib: 10} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNode(free)
			r, err := f.RunStep(t.Context(), "run", StepObjects, testOptions())
			if err != nil || f.puts.Load() != want || want == 0 && !strings.Contains(r.Skipped[1].Reason, "is free on up:/d") {
				t.Errorf("%d MiB free: %d objects, want %d; %v, %v", free/mib, f.puts.Load(), want, r.Skipped, err)
			}
		})
	}
}

func TestObjectsAreAlwaysDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		interruptAfter time.Duration
		failAt         int64
	}{"finished": {time.Hour, 0}, "interrupted in PUT": {time.Second, 0}, "interrupted in GET": {6 * time.Second, 0}, "failed": {time.Hour, 7}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNode(1 << 40)
			f.failAt = c.failAt
			ctx, cancel := context.WithTimeout(t.Context(), c.interruptAfter)
			defer cancel()
			r, _ := f.RunStep(ctx, "run", StepObjects, testOptions())
			if f.puts.Load() == 0 || f.deletes.Load() != f.puts.Load() || c.failAt > 0 && r.Objects.Nodes[0].Error != "PUT: no quorum" {
				t.Errorf("%s: %d of %d objects were deleted; %+v", name, f.deletes.Load(), f.puts.Load(), r.Objects)
			}
		})
	}
}

func TestOnlyOneSpeedTestRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNode(1 << 40)
		check := func(when, run string, wantConflict bool) {
			t.Helper()
			if _, err := f.RunStep(t.Context(), run, StepDrives, testOptions()); kind.Is(err, kind.Conflict) != wantConflict {
				t.Errorf("%s: RunStep returned %v", when, err)
			}
		}
		ctx, interrupt := context.WithCancel(t.Context())
		go f.RunStep(ctx, "a", StepDrives, testOptions())
		synctest.Wait()
		check("during a step", "b", true)
		check("during a step of the same run", "a", true)
		interrupt()
		synctest.Wait()
		check("after an interruption", "b", false)
		check("between steps", "c", true)
		check("next step", "b", false)
		time.Sleep(nextStepTimeout)
		check("after the client has gone", "c", false)

		time.Sleep(nextStepTimeout)
		if _, _, err := f.acquireLeases(t.Context(), "killed", StepCPU, time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		check("after the coordinator was killed", "d", false)

		if _, _, err := f.acquireLeases(t.Context(), "d", StepCPU, time.Minute); err != nil {
			t.Fatal(err)
		}
		check("after missing the end of a step", "d", false)
	})
}

func TestHungDriveDoesNotBlockTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNode(1 << 40)
		f.hang = make(chan struct{})
		defer close(f.hang)
		r, err := f.RunStep(t.Context(), "run", StepDrives, testOptions())
		if found := r.Bottlenecks(); err != nil || len(found) != 1 || found[0].Message != "drive up:/d: did not respond in time" {
			t.Errorf("got %v, %v", found, err)
		}
	})
}

func TestStepsFitInTheTimeoutOfTheAdminAPI(t *testing.T) {
	for _, step := range Steps() {
		if d := 2*leaseTimeout + (Options{Duration: maxDuration}).timeout(step); d >= time.Minute {
			t.Errorf("step %s can take %s", step, d)
		}
	}
}
