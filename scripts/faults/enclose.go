package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
)

// enclosure is what the process in the namespaces is told by the one outside.
type enclosure struct {
	binary string // of holdfast; "": build it
	seed   uint64
	keep   bool // the directory of a run that failed

	extraLevel bool // build the binary with an extra protocol level

	kind, summary string // of the page, if the machine cannot do it
	needs         []need
}

// The environment carries it.
const (
	envDir    = "HOLDFAST_FAULTS_DIR"
	envBinary = "HOLDFAST_FAULTS_BINARY"
	envSeed   = "HOLDFAST_FAULTS_SEED"
)

// enclosed builds the program and makes a directory, and then calls run in a process with namespaces of its own: what
// it mounts and starts there vanishes with it. What e says holds inside.
func enclosed(title string, e *enclosure, run func(ctx context.Context, dir string) error) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if dir := os.Getenv(envDir); dir != "" {
		if _, err := netns.Enter(); err != nil {
			return err
		}
		e.binary = os.Getenv(envBinary)
		if _, err := fmt.Sscan(os.Getenv(envSeed), &e.seed); err != nil {
			return err
		}
		return run(ctx, dir)
	}
	if page := report.New(e.kind, e.seed, 0); !able(page, "all of it", e.needs...) {
		return page.Close(e.summary, nil)
	}
	dir, err := os.MkdirTemp("", "holdfast-faults-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil || !e.keep {
			os.RemoveAll(dir)
		} else {
			fmt.Fprintln(os.Stderr, "kept:", dir)
		}
	}()
	if e.binary == "" {
		e.binary = filepath.Join(dir, "holdfast")
		if e.extraLevel {
			err = buildWithExtraLevel(ctx, dir, e.binary)
		} else {
			err = build(ctx, e.binary)
		}
		if err != nil {
			return err
		}
	} else if e.binary, err = filepath.Abs(e.binary); err != nil {
		return err
	}
	if err := downloadModules(ctx, dir, previousRelease); err != nil { // most runs do not need them
		fmt.Fprintln(os.Stderr, "building the previous release may fail:", err)
	}
	fmt.Printf("%s; seed %d\n", title, e.seed)
	stop() // from now on a signal is passed on to the process inside
	_, err = netns.Enter(envDir+"="+dir, envBinary+"="+e.binary, fmt.Sprintf("%s=%d", envSeed, e.seed))
	if err != nil {
		err = fmt.Errorf("seed %d: %w", e.seed, err)
	}
	return err
}
