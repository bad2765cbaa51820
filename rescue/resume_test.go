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
type interrupted struct {
	*Folder
	puts  atomic.Int64
	after int64
	leave func()
}

func (i *interrupted) Put(ctx context.Context, v *Item) error {
	if i.puts.Add(1) == i.after {
		i.leave()
	}
	return i.Folder.Put(ctx, v)
}

// A resumed run skips the versions that were already recovered and completes the rest.
func TestInterruptedRunGoesOn(t *testing.T) {
	s, cfg := open(t, filepath.Join(releasedSets, "0.2.0", "server"))
	dir := t.TempDir()
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	target := &interrupted{Folder: f, after: 15, leave: cancel}
	cfg.Target, cfg.Has, cfg.List, cfg.Parallel = target, f.Has, filepath.Join(dir, Aside), 2
	if report, err := Run(ctx, cfg); !errors.Is(err, errInterrupted) || report.States[Came].Versions == 0 {
		t.Fatalf("the first run: %v, %+v", err, report)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	report, all := into(t, cfg, dir)
	if report.Before.Versions < 10 || !report.Whole() {
		t.Errorf("the second run: %+v", report)
	}
	if n := compareSet(t, s, dir, all); n != len(s.Objects) {
		t.Errorf("recovered %d of %d objects", n, len(s.Objects))
	}
}

// A target error must abort the run instead of marking the version as corrupt.
func TestFullTargetEndsTheRun(t *testing.T) {
	_, cfg := open(t, filepath.Join(releasedSets, "0.2.0", "server"))
	full := errors.New("no space left on device")
	cfg.Target, cfg.Has, cfg.List = failing{full}, func(*Entry) bool { return false }, t.TempDir()
	if report, err := Run(t.Context(), cfg); !errors.Is(err, full) || report.States[Damaged].Versions > 0 {
		t.Errorf("%v, %+v", err, report)
	}
}

type failing struct{ err error }

func (f failing) Put(context.Context, *Item) error { return f.err }
func (f failing) Sync() error                      { return nil }
func (f failing) Withdraw(*Entry) error            { return f.err }
