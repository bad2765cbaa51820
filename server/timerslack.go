package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/wait"
)

// Timers wake an idle server hundreds of times per second. Most of them belong to Badger, which
// uses two timers per drive to poll for compaction work every 50 ms. The wake-ups cost more than
// the work itself. An idle server therefore increases its timer slack, so that Linux can coalesce
// the wake-ups. This works only if the server runs as root or has CAP_SYS_NICE.
//
// A busy server must use the default slack. The Go scheduler sleeps for microseconds when threads
// share work, and a large slack doubles the latency of a small PUT.

const (
	// idleSlack is the timer slack of an idle server, in nanoseconds. It is half a Raft tick.
	idleSlack = 50_000_000
	// defaultSlack is Linux's default timer slack, in nanoseconds.
	defaultSlack = 50_000
	// idleCheckInterval is how often the server checks whether it is idle.
	idleCheckInterval = 250 * time.Millisecond
	// minIdleChecks is the number of consecutive checks that must find the server idle before the
	// timer slack is increased. It corresponds to ten seconds.
	minIdleChecks = 40
	// maxIdleBytes is the maximum number of bytes that an idle server may write to drives and
	// connections between two checks. It leaves a margin for heartbeats and other background
	// traffic.
	maxIdleBytes = 64 << 10
)

// coalesceTimersWhenIdle increases the timer slack whenever the process is idle. It runs until ctx
// is done.
func coalesceTimersWhenIdle(ctx context.Context, logger *slog.Logger) {
	var idle idleDetector
	defer func() {
		if idle.isIdle() {
			_ = setTimerSlack(defaultSlack, monitorSlack)
		}
	}()
	for wait.Sleep(ctx, wait.NextTick(idleCheckInterval)) == nil {
		written, err := writtenBytes()
		if before := idle.isIdle(); err == nil && idle.observe(written) != before {
			if before {
				err = setTimerSlack(defaultSlack, monitorSlack)
			} else {
				err = setTimerSlack(idleSlack, idleSlack)
			}
		}
		if err != nil {
			logger.Debug("cannot coalesce timers while idle", "reason", err)
			return
		}
	}
}

// idleDetector determines whether the server is idle, based on the number of bytes that the process
// writes.
type idleDetector struct {
	written    uint64 // total bytes written at the last check
	idleChecks int    // number of consecutive idle checks
}

func (i *idleDetector) isIdle() bool { return i.idleChecks >= minIdleChecks }

// observe records the total number of bytes that the process has written, and reports whether the
// server is idle.
func (i *idleDetector) observe(written uint64) bool {
	if i.idleChecks++; written-i.written > maxIdleBytes {
		i.idleChecks = 0
	}
	i.written = written
	return i.isIdle()
}

// writtenBytes returns the total number of bytes that the process has written to files and
// connections.
func writtenBytes() (uint64, error) {
	const path, field = "/proc/self/io", "wchar: "
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, field); ok {
			return strconv.ParseUint(strings.TrimSpace(value), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %q field", path, field)
}

// setTimerSlack sets the timer slack of every thread. The runtime's monitor thread gets the value
// monitorThread, and the remaining threads get otherThreads. Both values are in nanoseconds. A
// thread that is created during the call may inherit the old slack, so setTimerSlack repeats the
// update until it finds no new threads.
func setTimerSlack(otherThreads, monitorThread int) error {
	first, err := monitorThreadID()
	if err != nil {
		return err
	}
	for done := map[int]bool{}; ; {
		all, err := listThreadIDs()
		if err != nil {
			return err
		}
		before := len(done)
		for _, thread := range all {
			if done[thread] {
				continue
			}
			done[thread] = true
			slack := otherThreads
			if thread == first {
				slack = monitorThread
			}
			// the thread may have exited
			if err := writeThreadSlack(thread, slack); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		if len(done) == before {
			return nil
		}
	}
}
