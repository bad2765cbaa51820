package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// resourceUsage counts the resources that a process could leak.
type level struct {
	goroutines int
	sockets    int
	files      int // excludes the first read-only descriptor of each file, which drives cache
}

func (l level) String() string {
	return fmt.Sprintf("%d goroutines, %d sockets, %d files", l.goroutines, l.sockets, l.files)
}

// withinBaseline reports whether l is close enough to baseline to rule out a leak. The margins
// allow for goroutines of newly led groups, idle peer connections, and additional log files on
// drives that hold more data.
func (l level) within(before level) bool {
	const few = 10
	return l.goroutines <= 5*before.goroutines/4+few && l.sockets <= 2*before.sockets+few && l.files <= 2*before.files+few
}

// measureUsage returns the resource usage of a process, based on /proc and its metrics output.
func levelOf(pid int, metrics []byte) (level, error) {
	l := level{goroutines: int(metricOf(metrics, "go_goroutines"))}
	if l.goroutines <= 0 {
		return l, fmt.Errorf("process %d does not report a goroutine count", pid)
	}
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil || len(fds) == 0 {
		return l, fmt.Errorf("cannot list the open files of process %d: %w", pid, err)
	}
	read := map[string]bool{}
	for _, fd := range fds {
		to, err := os.Readlink(fd)
		switch {
		case err != nil: // closed in the meantime
		case strings.HasPrefix(to, "socket:"):
			l.sockets++
		case madeAhead(fd, to): // a drive keeps dozens of these, and the number fluctuates
		case read[to] || !readOnly(pid, filepath.Base(fd)):
			l.files++
		default:
			read[to] = true
		}
	}
	return l, nil
}

// isPrecreatedShardFile reports whether an open file is an empty file that was created in advance
// for a future shard.
func madeAhead(fd, path string) bool {
	if !strings.Contains(path, "/blobs/") {
		return false
	}
	info, err := os.Stat(fd)
	return err == nil && info.Size() == 0
}

// isReadOnlyFD reports whether a file descriptor of the process was opened read-only.
func readOnly(pid int, fd string) bool {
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
	levelLooks, levelEvery = 8, 250 * time.Millisecond
	// serverReleaseTimeout is how long a server may take to release resources after a load. It must
	// be short enough to catch leaked files before the garbage collector closes them.
	levelLimit = 30 * time.Second
	// nodeReleaseTimeout is the equivalent for a cluster node, which keeps idle peer connections
	// for a minute.
	nodeLimit = 90 * time.Second
)

// measureBaseline returns the minimum of several samples, which approximates the usage of the idle
// process.
func least(ctx context.Context, look func() (level, error)) (level, error) {
	low, err := look()
	for n := 1; n < levelLooks && err == nil; n++ {
		if err = pauseFor(ctx, levelEvery); err != nil {
			break
		}
		var l level
		if l, err = look(); err == nil {
			low = level{min(low.goroutines, l.goroutines), min(low.sockets, l.sockets), min(low.files, l.files)}
		}
	}
	return low, err
}

// waitForBaseline waits until a process's resource usage has returned to its baseline.
func returns(ctx context.Context, limit time.Duration, before level, look func() (level, error)) (level, error) {
	var l level
	return l, poll(ctx, limit, "LEAK: the baseline was "+before.String(), func() (err error) {
		if l, err = look(); err == nil && !l.within(before) {
			err = fmt.Errorf("after %s there are %s", limit, l)
		}
		return err
	})
}

// usageBaseline is the first idle measurement of a node. It is valid only for the same process and
// cluster size.
type rest struct {
	pid, nodes int
	level      level
}

// checkLeaks checks that every node that survived a fault has returned to its baseline resource
// usage. It records a new baseline if the node was restarted or the cluster size has changed.
func (s *scene) leaks(ctx context.Context) error {
	nodes := len(s.fleet.all())
	return s.fleet.each(func(m *member) error {
		look := func() (level, error) {
			for _, f := range s.fleet.fronts.All() {
				f.HTTP().CloseIdleConnections()
			}
			_, body := m.fetch("/-/metrics")
			return levelOf(m.cmd.Process.Pid, body)
		}
		if !m.running() {
			return nil
		}
		if pid := m.cmd.Process.Pid; m.rest.pid != pid || m.rest.nodes != nodes {
			l, err := least(ctx, look)
			m.rest = rest{pid, nodes, l}
			return err
		}
		if _, err := returns(ctx, nodeLimit, m.rest.level, look); err != nil {
			return fmt.Errorf("%s: %w", m.host.Name, err)
		}
		s.survived.Add(1)
		return nil
	})
}

// checkLeaks runs a load against the server and checks that it releases its resources afterwards.
func (r *run) leaks(ctx context.Context) error {
	look := func() (level, error) {
		for _, f := range r.srv.fronts.All() {
			f.HTTP().CloseIdleConnections()
		}
		_, body := r.srv.fetch("/-/metrics")
		return levelOf(r.srv.cmd.Process.Pid, body)
	}
	r.load.Write(ctx, 10) // warm up, so that resources that are opened once do not count as leaks
	before, err := least(ctx, look)
	if err != nil {
		return err
	}
	r.load.Write(ctx, leakOperations)
	after, err := returns(ctx, levelLimit, before, look)
	if err == nil {
		r.page.Checked("no leaks: %s before the load, %s after", before, after)
	}
	return err
}

// leakOperations is the number of operations per writer in the leak check. It is enough to detect a
// leak that occurs in one of twenty operations.
const leakOperations = 200
