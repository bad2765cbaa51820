//go:build integration

package rescue

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// interruptingTarget is a Target that cancels the run after a given number of versions.
type interruptingTarget struct {
	*Folder
	puts   atomic.Int64
	after  int64
	cancel func()
}

func (i *interruptingTarget) Put(ctx context.Context, v *Item) error {
	if i.puts.Add(1) == i.after {
		i.cancel()
	}
	return i.Folder.Put(ctx, v)
}

// A resumed run skips the versions that were already recovered and completes the rest.
func TestInterruptedRunResumes(t *testing.T) {
	s, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "server"))
	dir := t.TempDir()
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	target := &interruptingTarget{Folder: f, after: 15, cancel: cancel}
	cfg.Target, cfg.Has, cfg.List, cfg.Parallel = target, f.Has, filepath.Join(dir, AuxDirName), 2
	if report, err := Run(ctx, cfg); !errors.Is(err, errInterrupted) || report.States[Recovered].Versions == 0 {
		t.Fatalf("the first run: %v, %+v", err, report)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	report, all := rescueToDir(t, cfg, dir)
	if report.PreviouslyRecovered.Versions < 10 || !report.IsComplete() {
		t.Errorf("the second run: %+v", report)
	}
	if n := verifyRecovered(t, s, dir, all); n != len(s.Objects) {
		t.Errorf("recovered %d of %d objects", n, len(s.Objects))
	}
}

// A target error must abort the run instead of marking the version as corrupt.
func TestFullTargetAbortsRun(t *testing.T) {
	_, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "server"))
	full := errors.New("no space left on device")
	cfg.Target, cfg.Has, cfg.List = failingTarget{full}, func(*Entry) bool { return false }, t.TempDir()
	if report, err := Run(t.Context(), cfg); !errors.Is(err, full) || report.States[Damaged].Versions > 0 {
		t.Errorf("%v, %+v", err, report)
	}
}

type failingTarget struct{ err error }

func (f failingTarget) Put(context.Context, *Item) error { return f.err }
func (f failingTarget) Sync() error                      { return nil }
func (f failingTarget) Withdraw(*Entry) error            { return f.err }
