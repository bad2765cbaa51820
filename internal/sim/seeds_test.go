//go:build integration

package sim

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/vfstest"
)

// hangTimeout is the maximum real time that one simulated second may take. The synctest clock stops
// forever if a goroutine sleeps while holding a lock that another one needs.
const hangTimeout = 5 * time.Minute

// TestClusterSurvives runs one cluster per seed, as selected by -seeds and -seed0. Each runs a load
// while faults are injected, either at random times or one at a time (see runSingleFaults). After
// the last fault, the cluster must become healthy within recoveryTimeout and retain every
// acknowledged write.
func TestClusterSurvives(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, seed, (*cluster).run)
		})
	}
}

var (
	seeds     = flag.Uint64("seeds", 16, "number of seeds; four cover both kinds of fault injection, with and without scheme changes")
	firstSeed = flag.Uint64("seed0", 1, "first seed")
	// These flags help to find a bug planted by scripts/faults sooner, by selecting suitable faults
	// and cluster shapes.
	onlyFaults = flag.String("faults", "", "comma-separated faults to inject one at a time with every seed (see enabledSingleFaults); default: all faults")
	oftenFault = flag.String("often", "", "inject faults at random times with every seed, and choose this one a third of the time (see allFaults)")
	onlyShape  = flag.String("shape", "", "nodes and drives per node, such as 3x2; default: chosen by the seed")
	logDir     = flag.String("logs", "", "directory for the server logs of failed seeds; default: logs are not kept")
)

// logLevel returns the servers' log level, which is verbose only if the logs are kept.
func logLevel() slog.Level {
	if *logDir == "" {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// runScenario calls run with a cluster of the given shape whose nodes have not been started.
func runScenario(t *testing.T, nodes, drives int, run func(*cluster)) {
	t.Parallel()
	runSeed(t, *firstSeed, func(c *cluster) {
		c.nodes = nil
		c.addNodes(nodes, drives)
		run(c)
	})
}

func runSeed(t *testing.T, seed uint64, run func(*cluster)) {
	dir := vfstest.MemoryDir(t)
	h := &history{}
	defer h.startWatchdog(seed)()
	defer h.report(t, seed, time.Now()) // deferred because synctest exits the goroutine of a failed test
	defer func() {
		// A stopped server leaves hung or offline drives open. In production, process exit cleans
		// them up.
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "blocked goroutines remain") {
			panic(r)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, seed, dir, h)
		defer c.shutdown()
		run(c)
	})
}

// countSeconds counts simulated seconds for the watchdog.
func (h *history) countSeconds(done chan struct{}) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			h.seconds.Add(1)
		case <-done:
			return
		}
	}
}

// startWatchdog panics with the stacks of all goroutines if the simulated clock stops advancing.
func (h *history) startWatchdog(seed uint64) (stop func()) {
	done := make(chan struct{})
	go func() {
		for last := int64(-1); ; {
			select {
			case <-done:
				return
			case <-time.After(hangTimeout):
			}
			now := h.seconds.Load()
			if now == last {
				debug.SetTraceback("all")
				panic(fmt.Sprintf("seed %d: the clock stopped after %d s\n%s", seed, now, h))
			}
			last = now
		}
	}()
	return func() { close(done) }
}

// report logs the events that led to a failure, and how to reproduce it.
func (h *history) report(t *testing.T, seed uint64, start time.Time) {
	if testing.Verbose() {
		t.Logf("%s in %s", h.summary(), time.Since(start).Round(time.Millisecond))
	}
	if !t.Failed() && *seeds > 1 {
		return
	}
	t.Logf("to reproduce: go test -tags integration ./internal/sim -run '%s$' -seeds 1 -seed0 %d\n%s", t.Name(), seed, h)
	if *logDir != "" {
		path := filepath.Join(*logDir, fmt.Sprintf("seed-%d.log", seed))
		if err := os.WriteFile(path, []byte(h.log.String()), 0o600); err != nil {
			t.Error(err)
		}
	}
}

// history records events and logs for failure reports. It outlives the synctest bubble.
type history struct {
	seconds atomic.Int64 // simulated time

	mu       sync.Mutex
	lines    []string
	last     string
	log      strings.Builder
	listener func(line []byte) // see setListener
}

func (h *history) add(at time.Duration, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	line := fmt.Sprintf("%8.3fs %s", at.Seconds(), fmt.Sprintf(format, args...))
	h.lines, h.last = append(h.lines, line), line
	h.log.WriteString("=== " + line + "\n")
}

// Write records server log output.
func (h *history) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listener != nil {
		h.listener(p)
	}
	return h.log.Write(p)
}

// setListener sets a function to be called for each server log line. A nil function removes it.
func (h *history) setListener(fn func(line []byte)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.listener = fn
}

func (h *history) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.lines, "\n")
}

func (h *history) summary() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}
