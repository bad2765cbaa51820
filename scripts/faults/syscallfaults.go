package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
)

// A syscallFault describes a result that strace injects into a node's system calls.
type syscallFault struct {
	name   string
	calls  string // system calls, in strace syntax
	result string // error=… or retval=…
	silent bool   // the fault is undetectable until power is lost
	short  bool   // included in --short runs
}

var syscallFaults = []syscallFault{
	{"sync fails", "fsync,fdatasync", "error=EIO", false, true},
	{"write fails", "pwrite64,pwritev,pwritev2", "error=EIO", false, false},
	{"read fails", "pread64,preadv,preadv2", "error=EIO", false, false},
	{"sync lies", "fsync,fdatasync,msync", "retval=0", true, true},
}

const (
	// fakeSyncDuration is how long a drive reports successful syncs without syncing.
	fakeSyncDuration = 4 * time.Second
	// driveOfflineTimeout is the maximum time for a node to take a failing drive offline. The node
	// detects the failure only when it uses the drive.
	driveOfflineTimeout = 10 * time.Second
	// attachTimeout is how long strace may take to attach to a node.
	attachTimeout = 90 * time.Second
)

// syscallFaultScenario makes a running node's system calls fail or falsely report success. It then
// cuts the node's power and restarts it. The node must take a failing drive offline before the
// power cut, and no acknowledged write may be lost.
func (s *scenarioRunner) syscallFaultScenario(fault syscallFault, m *member) scenario {
	name := fault.name + " " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "requires --disks to simulate power cuts")
			return nil
		}
		if err := probeStrace(ctx); err != nil {
			s.skip(name, err.Error())
			return nil
		}
		return s.runScenario(ctx, name, faultPlan{inject: func(ctx context.Context) error {
			detach, err := m.injectSyscallFault(ctx, fault, os.DevNull, nil)
			if err != nil {
				return err
			}
			began := time.Now()
			if fault.silent {
				err = sleep(ctx, fakeSyncDuration)
			} else if err = m.waitDriveOffline(ctx); err == nil {
				s.logf("%s: drive was taken offline after %s", name, time.Since(began).Round(100*time.Millisecond))
			}
			if err != nil {
				return errors.Join(err, detach())
			}
			m.setCondition(load.Unresponsive)
			for _, disk := range m.disks {
				err = errors.Join(err, disk.CutPower())
			}
			m.kill()
			_ = detach() // the traced process has already exited
			for _, disk := range m.disks {
				err = errors.Join(err, disk.Remount())
			}
			if err = errors.Join(err, m.start(ctx)); err != nil {
				return err
			}
			return errors.Join(m.waitDrivesInService(ctx), m.scrub(ctx))
		}})
	}}
}

// probeStrace returns an error if strace cannot inject system call errors on this machine.
func probeStrace(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "strace", "-qq", "-e", "trace=fsync", "-e", "inject=fsync:error=EIO", "true").CombinedOutput()
	if err != nil {
		return fmt.Errorf("cannot inject errors with strace: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// injectSyscallFault attaches strace to the running node and injects the fault until detach is
// called. If paths is not empty, only calls on those files are affected. The calls are logged to
// traceFile.
func (m *member) injectSyscallFault(ctx context.Context, fault syscallFault, traceFile string, paths []string) (detach func() error, err error) {
	cmd := exec.CommandContext(ctx, "strace", "-f", "-o", traceFile, "-p", strconv.Itoa(m.cmd.Process.Pid), "-e", "trace="+fault.calls, "-e", "inject="+fault.calls+":"+fault.result)
	for _, path := range paths {
		cmd.Args = append(cmd.Args, "-P", path)
	}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	attached := make(chan bool, 1)
	ended := make(chan error, 1)
	go func() {
		lines := bufio.NewReader(stderr)
		line, _ := lines.ReadString('\n')
		attached <- strings.Contains(line, "attached")
		_, _ = io.Copy(io.Discard, lines)
		ended <- cmd.Wait()
	}()
	detach = func() error {
		_ = cmd.Process.Signal(syscall.SIGINT) // strace may have exited along with the node
		err := <-ended
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			return nil // terminated by the signal
		}
		return err
	}
	select {
	case ok := <-attached:
		if ok {
			return detach, nil
		}
	case <-time.After(attachTimeout):
	}
	return nil, errors.Join(fmt.Errorf("strace failed to attach to %s", m.host.Name), detach())
}

// waitDriveOffline waits until one of the node's drives is taken offline.
func (m *member) waitDriveOffline(ctx context.Context) error {
	timeout := limit.Relaxed(driveOfflineTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		status, err := m.fleet.status(ctx)
		if err == nil {
			for i := range status.Drives {
				if d := &status.Drives[i]; d.NodeName == m.host.Name && d.Out {
					return nil
				}
			}
		}
		if sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%s did not take its failing drive offline within %s (%w)", m.host.Name, timeout, err)
		}
	}
}

// scrub starts a scrub on the node and waits for it to finish.
func (m *member) scrub(ctx context.Context) error {
	scrubs := func() float64 {
		_, body := m.fetch("/-/metrics")
		return sumMetric(body, "holdfast_scrubs_total")
	}
	before := scrubs()
	if _, err := callAdminAPI(ctx, m.front.HTTPClient(), rootCredentials(), http.MethodPost, m.address(), "scrub"); err != nil {
		return err
	}
	return m.waitUntil(ctx, "scrubbed", limit.Relaxed(healTimeout), func() bool { return scrubs() > before })
}
