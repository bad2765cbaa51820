package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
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
)

// mediaOperator performs the only two actions that a disk fault may require: it restarts a process
// that has crashed, and remounts a file system that has shut down.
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

func (o *mediaOperator) restartCrashed() (err error) {
	for _, m := range o.fleet.members {
		if !m.isRunning() {
			o.recordCrash(m)
			err = errors.Join(err, m.launch())
		}
	}
	return err
}

func (o *mediaOperator) recordCrash(m *member) {
	const goCrashStatus = 2
	o.crashes++
	reason, _, _ := strings.Cut(crashOutput(m.logPath()), "\n")
	if m.cmd.ProcessState.ExitCode() != goCrashStatus {
		tail := strings.TrimSpace(tailFile(m.logPath(), 300))
		reason = tail[strings.LastIndexByte(tail, '\n')+1:]
	}
	fmt.Printf("  %s exited (%s): %s\n", m.host.Name, m.cmd.ProcessState, reason)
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
	for m := range failed {
		if m.checkCrash() != nil {
			o.recordCrash(m)
		}
	}
	return o.fleet.forEachNode(func(m *member) error {
		if len(failed[m]) == 0 {
			return nil
		}
		// The server may report that it could not close the drive, but it must exit without a kill.
		if err := m.stop(); err != nil && !m.cmd.ProcessState.Exited() {
			return err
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
