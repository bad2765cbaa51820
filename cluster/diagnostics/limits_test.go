package diagnostics

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
)

// slowlyDeleted is an object that takes a second to delete.
type slowlyDeleted struct{ Object }

func (slowlyDeleted) Delete(context.Context) { time.Sleep(time.Second) }

func TestObjectsStepsNeverOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNode(1 << 40)
		put := f.cfg.Put
		f.cfg.Put = func(ctx context.Context, body io.Reader, size int64) (Object, error) {
			object, err := put(ctx, body, size)
			return slowlyDeleted{object}, err
		}
		check := func(when string, wantRejected bool) {
			t.Helper()
			// A step of another kind makes the lease forget the step that is running.
			if _, _, err := f.acquireLeases(t.Context(), "run", StepCPU, time.Minute); err != nil {
				t.Fatal(err)
			}
			r, err := f.RunStep(t.Context(), "run", StepObjects, testOptions())
			if err != nil || strings.Contains(r.Objects.Nodes[0].Error, "still running") != wantRejected {
				t.Errorf("%s: got %+v, %v", when, r.Objects, err)
			}
		}
		ctx, interrupt := context.WithCancel(t.Context())
		go f.RunStep(ctx, "run", StepObjects, testOptions())
		time.Sleep(time.Second)
		check("during the measurement", true)
		interrupt()
		synctest.Wait()
		check("during the cleanup", true)
		time.Sleep(2 * time.Second)
		check("after the cleanup", false)
	})
}

func TestHungDriveIsNotMeasuredTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNode(1 << 40)
		f.hang = make(chan struct{})
		defer close(f.hang)
		for _, want := range []string{"did not respond", "still running"} {
			r, err := f.RunStep(t.Context(), "run", StepDrives, testOptions())
			if err != nil || !strings.Contains(r.Drives[0].Error, want) {
				t.Errorf("got %+v, %v; want %q", r.Drives, err, want)
			}
		}
	})
}

func TestRunCannotKeepItsLeaseForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, start := newFakeNode(1<<40), time.Now()
		var err error
		for err == nil && time.Since(start) < time.Hour {
			_, err = f.RunStep(t.Context(), "run", StepDrives, testOptions())
		}
		if took := time.Since(start); !kind.Is(err, kind.Conflict) || took < time.Duration(len(Steps()))*time.Minute {
			t.Errorf("got %v after %s", err, took)
		}
	})
}
