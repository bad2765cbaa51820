package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
)

const (
	// operatorInterval is how often processes, file systems and redundancy are checked.
	operatorInterval = 500 * time.Millisecond
	// healthyPolls is the number of consecutive checks that must succeed, because a node's status
	// lags behind its drives.
	healthyPolls = 3
	// maxCrashesPerNode is how often a node may exit after a fault has ended. More is a crash loop.
	maxCrashesPerNode = 3
	// mediaRecoveryTimeout is how long redundancy may take to return, before limit.Relaxed.
	mediaRecoveryTimeout = 2 * time.Minute
	// goCrashStatus is the exit status of a Go program after a panic or a fatal error.
	goCrashStatus = 2
)

// mediaOperator performs the only two actions that a disk fault may require: it restarts a process
// that has crashed in a mapped table, and remounts a file system that has shut down.
type mediaOperator struct {
	fleet             *fleet
	drives            []mediaDrive
	crashes, remounts int
}

// supervise restarts and remounts as needed while task runs. The devices must accept writes.
func (o *mediaOperator) supervise(ctx context.Context, task func(context.Context) error) error {
	maxCrashes := o.crashes + maxCrashesPerNode*len(o.fleet.members)
	if err := o.remountFailed(); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	running, done := context.WithCancel(ctx)
	group.Go(func() error {
		defer done()
		return task(ctx)
	})
	group.Go(func() (err error) {
		for err == nil && sleep(running, operatorInterval) == nil {
			if err = errors.Join(o.remountFailed(), o.restartCrashed()); o.crashes > maxCrashes {
				return errors.New("a server keeps exiting; see its log")
			}
		}
		return err
	})
	return group.Wait()
}

func (o *mediaOperator) restartCrashed() error {
	for _, m := range o.fleet.members {
		if m.isRunning() {
			continue
		}
		if err := o.recordCrash(m, false); err != nil {
			return err
		}
		if err := m.launch(); err != nil {
			return err
		}
	}
	return nil
}

// recordCrash counts the exit of a node's process, and returns an error unless a disk fault explains
// it. stopping specifies whether the operator requested the exit.
func (o *mediaOperator) recordCrash(m *member, stopping bool) error {
	log, err := os.ReadFile(m.logPath())
	if err != nil {
		return err
	}
	state := m.cmd.ProcessState
	if !stopping || state.ExitCode() == goCrashStatus {
		o.crashes++
	}
	reason, ok := explainExit(state.ExitCode(), string(log[m.logStart:]), stopping)
	if !ok {
		return fmt.Errorf("%s exited (%s), and the cause is not a fault in a mapped table:\n%s", m.host.Name, state, crashOutput(m.logPath()))
	}
	fmt.Printf("  %s exited (%s): %s\n", m.host.Name, state, reason)
	return nil
}

// explainExit returns the reason for a server's exit, and reports whether a disk fault may cause it.
// The only acceptable crash is SIGBUS while Badger accesses a mapped table (see package kv). A server
// may also return an error if it has to open or close a failed drive.
func explainExit(status int, output string, stopping bool) (reason string, ok bool) {
	switch status {
	case 1:
		reason = regexp.MustCompile(`(?m)^holdfast: .*`).FindString(output)
		return reason, reason != "" && (stopping || !strings.Contains(output, `"msg":"ready"`))
	case goCrashStatus:
		_, trace, _ := strings.Cut(output, "[signal SIGBUS")
		_, trace, _ = strings.Cut(trace, "\ngoroutine ")
		faulting, _, _ := strings.Cut(trace, "\n\n")
		frame := regexp.MustCompile(`badger/v4(/table|\.\(\*levelsController\))\.[A-Za-z(].*`).FindString(faulting)
		return "SIGBUS in " + frame, frame != ""
	}
	return "", false
}

// remountFailed remounts the file systems that have shut down. Their nodes are stopped meanwhile,
// because a file system with open files cannot be unmounted.
func (o *mediaOperator) remountFailed() error {
	failed := map[*member][]mediaDrive{}
	for _, d := range o.drives {
		if d.IsShutDown() {
			fmt.Printf("  remounting %s\n", d.Dir)
			failed[d.node] = append(failed[d.node], d)
			o.remounts++
		}
	}
	var recording sync.Mutex
	return o.fleet.forEachNode(func(m *member) error {
		if len(failed[m]) == 0 {
			return nil
		}
		stopping := m.isRunning()
		if stopErr := m.stop(); stopErr != nil {
			recording.Lock()
			err := o.recordCrash(m, stopping)
			recording.Unlock()
			if err != nil {
				return errors.Join(stopErr, err)
			}
		}
		for _, d := range failed[m] {
			if err := d.Remount(); err != nil {
				return err
			}
		}
		m.setCondition(load.Healthy) // the clients retry until the node is ready
		return m.launch()
	})
}

// awaitHealthy waits until redundancy is full and all drives are in service. Unlike
// fleet.waitFullRedundancy, it tolerates crashes.
func (o *mediaOperator) awaitHealthy(ctx context.Context) error {
	begin, problem := time.Now(), ""
	ctx, cancel := context.WithTimeout(ctx, limit.Relaxed(mediaRecoveryTimeout))
	defer cancel()
	for polls := 0; polls < healthyPolls; {
		if sleep(ctx, operatorInterval) != nil {
			return fmt.Errorf("not healthy after %s: %s", time.Since(begin).Round(time.Second), problem)
		}
		polls++
		if problem = o.fleet.redundancyProblem(); problem == "" && polls == healthyPolls {
			problem = o.statusProblem(ctx)
		}
		if problem != "" {
			polls = 0
		}
	}
	return nil
}

func (o *mediaOperator) statusProblem(ctx context.Context) string {
	status, err := o.fleet.status(ctx)
	if err != nil {
		return err.Error()
	}
	for _, g := range status.Groups {
		if g.Joint || g.Replicas != g.Members {
			return fmt.Sprintf("a replica of group %d is being moved: %+v", g.Number, g)
		}
	}
	inService := 0
	for _, d := range status.Drives {
		if d.Alive && !d.Out && !d.Removed {
			inService++
		}
	}
	if inService < len(o.drives) {
		return fmt.Sprintf("%d of %d drives are in service, problems: %v", inService, len(o.drives), status.Trouble)
	}
	return ""
}
