package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// resourceUsage counts the resources that a process could leak.
type resourceUsage struct {
	goroutines int
	sockets    int
	files      int // excludes one read-only descriptor per file, because drives cache those
}

func (u resourceUsage) String() string {
	return fmt.Sprintf("%d goroutines, %d sockets, %d files", u.goroutines, u.sockets, u.files)
}

// withinBaseline reports whether the usage is close enough to baseline to rule out a leak. The
// margins allow for normal growth: the node may lead more groups, keep idle peer connections, and
// have more log files open.
func (u resourceUsage) withinBaseline(baseline resourceUsage) bool {
	const few = 10
	return u.goroutines <= 5*baseline.goroutines/4+few && u.sockets <= 2*baseline.sockets+few && u.files <= 2*baseline.files+few
}

// measureUsage returns the resource usage of a process, based on /proc and its metrics output.
func measureUsage(pid int, metrics []byte) (resourceUsage, error) {
	l := resourceUsage{goroutines: int(sumMetric(metrics, "go_goroutines"))}
	if l.goroutines <= 0 {
		return l, fmt.Errorf("process %d does not report a goroutine count", pid)
	}
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil || len(fds) == 0 {
		return l, errors.Join(fmt.Errorf("cannot list the open files of process %d", pid), err)
	}
	read := map[string]bool{}
	for _, fd := range fds {
		to, err := os.Readlink(fd)
		switch {
		case err != nil: // closed in the meantime
		case strings.HasPrefix(to, "socket:"):
			l.sockets++
		case isPrecreatedShardFile(fd, to): // a drive keeps dozens of these, and the number fluctuates
		case read[to] || !isReadOnlyFD(pid, filepath.Base(fd)):
			l.files++
		default:
			read[to] = true
		}
	}
	return l, nil
}

// isPrecreatedShardFile reports whether an open file is an empty placeholder created for a future
// shard.
func isPrecreatedShardFile(fdPath, target string) bool {
	if !strings.Contains(target, "/blobs/") {
		return false
	}
	info, err := os.Stat(fdPath)
	return err == nil && info.Size() == 0
}

// isReadOnlyFD reports whether a file descriptor of the process was opened read-only.
func isReadOnlyFD(pid int, fd string) bool {
	info, err := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, fd))
	if err != nil {
		return true // closed in the meantime
	}
	_, text, _ := strings.Cut(string(info), "flags:")
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	flags, err := strconv.ParseInt(text, 8, 64)
	return err == nil && flags&syscall.O_ACCMODE == syscall.O_RDONLY
}

const (
	// A baseline is the minimum of baselineSamples samples, taken sampleInterval apart.
	baselineSamples, sampleInterval = 8, 250 * time.Millisecond
	// serverReleaseTimeout is how long a server may take to release resources after the load stops.
	// It must be short enough to catch leaked files before the garbage collector closes them.
	serverReleaseTimeout = 30 * time.Second
	// nodeReleaseTimeout is how long a cluster node may take to release resources after the load
	// stops. It is longer than serverReleaseTimeout because a node keeps idle peer connections open
	// for a minute.
	nodeReleaseTimeout = 90 * time.Second
)

// measureBaseline returns the minimum of several samples, which approximates the usage of the idle
// process.
func measureBaseline(ctx context.Context, measure func() (resourceUsage, error)) (resourceUsage, error) {
	low, err := measure()
	for n := 1; n < baselineSamples && err == nil; n++ {
		if err = sleep(ctx, sampleInterval); err != nil {
			break
		}
		var l resourceUsage
		if l, err = measure(); err == nil {
			low = resourceUsage{min(low.goroutines, l.goroutines), min(low.sockets, l.sockets), min(low.files, l.files)}
		}
	}
	return low, err
}

// waitForBaseline waits until a process's resource usage has returned to its baseline.
func waitForBaseline(ctx context.Context, timeout time.Duration, baseline resourceUsage, measure func() (resourceUsage, error)) (resourceUsage, error) {
	var l resourceUsage
	return l, poll(ctx, timeout, "resource leak: the baseline was "+baseline.String(), func() (err error) {
		if l, err = measure(); err == nil && !l.withinBaseline(baseline) {
			err = fmt.Errorf("usage after %s: %s", timeout, l)
		}
		return err
	})
}

// usageBaseline holds the first measurement of a node's idle resource usage. It becomes invalid if
// the node restarts or the cluster size changes.
type usageBaseline struct {
	pid, nodes int
	usage      resourceUsage
}

// checkLeaks checks that every node that survived a fault has returned to its baseline resource
// usage. It records a new baseline if the node was restarted or the cluster size has changed.
func (s *scenarioRunner) checkLeaks(ctx context.Context) error {
	nodes := len(s.fleet.allNodes())
	return s.fleet.forEachNode(func(m *member) error {
		measure := func() (resourceUsage, error) {
			for _, f := range s.fleet.fronts.All() {
				f.HTTPClient().CloseIdleConnections()
			}
			_, body := m.fetch("/-/metrics")
			return measureUsage(m.cmd.Process.Pid, body)
		}
		if !m.isRunning() {
			return nil
		}
		if pid := m.cmd.Process.Pid; m.baseline.pid != pid || m.baseline.nodes != nodes {
			l, err := measureBaseline(ctx, measure)
			m.baseline = usageBaseline{pid, nodes, l}
			return err
		}
		if _, err := waitForBaseline(ctx, nodeReleaseTimeout, m.baseline.usage, measure); err != nil {
			return fmt.Errorf("%s: %w", m.host.Name, err)
		}
		s.leakChecks.Add(1)
		return nil
	})
}

// checkLeaks runs a load against the server and checks that it releases its resources afterwards.
func (t *serverTest) checkLeaks(ctx context.Context) error {
	measure := func() (resourceUsage, error) {
		for _, f := range t.srv.fronts.All() {
			f.HTTPClient().CloseIdleConnections()
		}
		_, body := t.srv.fetch("/-/metrics")
		return measureUsage(t.srv.cmd.Process.Pid, body)
	}
	t.load.Write(ctx, 10) // warm up, so that resources that are opened once do not count as leaks
	before, err := measureBaseline(ctx, measure)
	if err != nil {
		return err
	}
	t.load.Write(ctx, leakOperations)
	after, err := waitForBaseline(ctx, serverReleaseTimeout, before, measure)
	if err == nil {
		t.page.RecordCheck("no leaks: %s before the load, %s after", before, after)
	}
	return err
}

// leakOperations is the number of operations per writer in the leak check. It is enough to detect a
// leak that affects one in twenty operations.
const leakOperations = 200
