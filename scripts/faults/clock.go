package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"holdfast/scripts/faults/history"
	"holdfast/scripts/faults/load"
)

const (
	// clockJump and clockDrift are the offsets applied to a node's clock, in both directions.
	// clockJump is large enough to make the node reject request signatures. clockDrift is smaller,
	// and only makes the node's timestamps differ from those of the other nodes.
	clockJump, clockDrift = time.Hour, 10 * time.Minute
	// clockOffsetDuration is how long each clock offset stays in effect.
	clockOffsetDuration = 4 * time.Second
	// clockPollInterval is how often a node rereads its clock offset. It is compiled into
	// pollerSource.
	clockPollInterval = 20 * time.Millisecond
)

// All nodes share the machine's clock. To give each node its own time, the server is built with a
// patched time package, in which Now adds an offset that is read from a file. The monotonic clock
// and timers are unaffected, just as when a real system clock is set.
const (
	originalNow = "	sec, nsec, mono := runtimeNow()\n	if mono == 0 {\n"
	patchedNow  = "	sec, nsec, mono := runtimeNow()\n	sec += shifted.Load()\n	if mono == 0 {\n"

	shiftSource = `package time

import "sync/atomic"

var shifted atomic.Int64

// Shift makes Now show another time.
func Shift(seconds int64) { shifted.Store(seconds) }
`
	pollerSource = `package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

func init() {
	at := slices.Index(os.Args, "--node-name")
	if at < 0 {
		return
	}
	path := filepath.Join(%q, os.Args[at+1]+".clock")
	go func() {
		for ; ; time.Sleep(%d) {
			seconds := int64(0)
			if text, err := os.ReadFile(path); err == nil {
				_, _ = fmt.Sscan(string(text), &seconds)
			}
			time.Shift(seconds)
		}
	}()
}
`
)

// buildWithAdjustableClock builds a server whose wall clock can be shifted, and returns its path.
func buildWithAdjustableClock(ctx context.Context, dir string) (string, error) {
	source, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("locate GOROOT: %w", err)
	}
	timeDir := filepath.Join(strings.TrimSpace(string(source)), "src", "time")
	original, err := os.ReadFile(filepath.Join(timeDir, "time.go"))
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(original), originalNow); n != 1 {
		return "", fmt.Errorf("cannot patch time.Now in %s: its source has changed; update originalNow", runtime.Version())
	}
	command, err := filepath.Abs("cmd/holdfast")
	if err != nil {
		return "", err
	}
	replace, errs := map[string]string{}, []error{}
	for n, f := range []struct{ at, text string }{
		{filepath.Join(timeDir, "time.go"), strings.Replace(string(original), originalNow, patchedNow, 1)},
		{filepath.Join(timeDir, "shift.go"), shiftSource},
		{filepath.Join(command, "shift.go"), fmt.Sprintf(pollerSource, dir, clockPollInterval)},
	} {
		replace[f.at] = filepath.Join(dir, fmt.Sprintf("shift%d.go", n))
		errs = append(errs, os.WriteFile(replace[f.at], []byte(f.text), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	overlayPath, binary := filepath.Join(dir, "shift.json"), filepath.Join(dir, "holdfast-shifted")
	if err := errors.Join(append(errs, err, os.WriteFile(overlayPath, overlay, 0o600))...); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, "go", "build", "-overlay", overlayPath, "-o", binary, "./cmd/holdfast").CombinedOutput(); err != nil {
		return "", fmt.Errorf("building holdfast with an adjustable clock: %w\n%s", err, out)
	}
	return binary, nil
}

// setClockOffset shifts the node's wall clock. The change takes effect within clockPollInterval.
func (m *member) setClockOffset(offset time.Duration) error {
	path := filepath.Join(m.fleet.dir, m.host.Name+".clock")
	if err := os.WriteFile(path+".new", fmt.Appendln(nil, int64(offset/time.Second)), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// clockScenario moves the clocks of the given nodes forward and backward, one node at a time.
// Meanwhile, clients access a few keys concurrently through all nodes. A node with a large offset
// may reject their signatures, but clients must not observe any other effect.
func (s *scenarioRunner) clockScenario(targets ...*member) scenario {
	const name = "clock"
	return scenario{name, func(ctx context.Context) error {
		if err := s.restartWithAdjustableClocks(ctx); err != nil {
			return err
		}
		return s.runScenario(ctx, name, faultPlan{inject: func(ctx context.Context) error {
			bucket := fmt.Sprintf("clocks-%d", len(s.results))
			r, err := history.Start(ctx, history.Config{Fronts: s.fleet.fronts, Bucket: bucket, Seed: s.seed, Gap: s.gap})
			if err != nil {
				return err
			}
			begin := time.Now()
			for _, m := range targets {
				err = errors.Join(err, s.skewClock(ctx, m))
			}
			lasted := time.Since(begin)
			v, errCheck := r.Check(ctx, filepath.Join(os.TempDir(), fmt.Sprintf("holdfast-%s-%d.html", bucket, s.seed)), int(lasted.Seconds())*minHistoryRate/2)
			s.logf("%s: %d operations on %d keys through all nodes, %d with unknown outcome, while %d clocks jumped by up to %s in both directions; linearizability check took %s",
				name, v.Operations, v.Keys, v.Unknown, len(targets), clockJump, v.Took.Round(time.Millisecond))
			if errCheck != nil {
				s.recordFailure(name, errCheck.Error())
			}
			return err
		}})
	}}
}

// skewClock applies a series of positive and negative offsets to a node's clock and then resets it.
func (s *scenarioRunner) skewClock(ctx context.Context, m *member) error {
	for _, by := range []time.Duration{clockJump, -clockJump, clockDrift, -clockDrift, 0} {
		if by.Abs() == clockJump {
			m.setCondition(load.Partitioned) // the node must still respond, though possibly with an error
		}
		if err := m.setClockOffset(by); err != nil {
			return err
		}
		if by.Abs() < clockJump {
			if err := sleep(ctx, 2*clockPollInterval); err != nil {
				return err
			}
			m.setCondition(load.Healthy)
		}
		if err := sleep(ctx, clockOffsetDuration); err != nil {
			return err
		}
	}
	return nil
}

// restartWithAdjustableClocks restarts all nodes with a binary whose clock can be shifted.
func (s *scenarioRunner) restartWithAdjustableClocks(ctx context.Context) error {
	began := time.Now()
	binary, err := buildWithAdjustableClock(ctx, s.fleet.dir)
	if err != nil {
		return err
	}
	fmt.Printf("clock: built in %s\n", time.Since(began).Round(time.Second))
	if err := s.fleet.forEachNode(func(m *member) error { return m.stop() }); err != nil {
		return err
	}
	s.fleet.binary = binary
	if err := s.fleet.forEachNode(func(m *member) error { return m.start(ctx) }); err != nil {
		return err
	}
	return s.fleet.waitFullRedundancy(ctx, redundancyTimeout)
}
