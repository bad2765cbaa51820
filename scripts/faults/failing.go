package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
)

// defect is what the system calls of a node answer instead of what they should.
type defect struct {
	name   string
	calls  string // of strace
	answer string // error=… or retval=…
	lies   bool   // nobody can notice before the power goes
	short  bool   // is among the short scenarios
}

var defects = []defect{
	{"sync fails", "fsync,fdatasync", "error=EIO", false, true},
	{"write fails", "pwrite64,pwritev,pwritev2", "error=EIO", false, false},
	{"read fails", "pread64,preadv,preadv2", "error=EIO", false, false},
	{"sync lies", "fsync,fdatasync,msync", "retval=0", true, true},
}

const (
	// liesFor is how long a drive says that it has synced what it has not.
	liesFor = 4 * time.Second
	// outLimit is how long a drive that fails may take until it is out: something must use it.
	outLimit = 10 * time.Second
	// attachLimit is how long strace may take.
	attachLimit = 90 * time.Second
)

// failing has the system calls of a node fail, or lie, from below while the node runs, cuts its power and starts it again. A drive
// that fails must be out before, and nothing that was acknowledged may be missing after.
func (s *scene) failing(d defect, m *member) scenario {
	name := d.name + " " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "without --disks the drives have no power of their own to cut")
			return nil
		}
		if err := injects(ctx); err != nil {
			s.skip(name, err.Error())
			return nil
		}
		return s.play(ctx, name, act{strike: func(ctx context.Context) error {
			detach, err := m.inject(ctx, d)
			if err != nil {
				return err
			}
			began := time.Now()
			if d.lies {
				err = pauseFor(ctx, liesFor)
			} else if err = m.out(ctx); err == nil {
				s.say("%s: its drive was out after %s", name, time.Since(began).Round(100*time.Millisecond))
			}
			if err != nil {
				return errors.Join(err, detach())
			}
			m.tell(load.Dead)
			for _, disk := range m.disks {
				err = errors.Join(err, disk.Cut())
			}
			m.kill()
			_ = detach() // what it was attached to is gone
			for _, disk := range m.disks {
				err = errors.Join(err, disk.Restore())
			}
			if err = errors.Join(err, m.start(ctx)); err != nil {
				return err
			}
			return errors.Join(m.inService(ctx), m.scrub(ctx))
		}})
	}}
}

// injects says why strace cannot change the answers of system calls here, or nil.
func injects(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "strace", "-qq", "-e", "trace=fsync", "-e", "inject=fsync:error=EIO", "true").CombinedOutput()
	if err != nil {
		return fmt.Errorf("strace cannot inject errors: %w %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// inject begins to change the answers of the system calls of a running node, until it is detached.
func (m *member) inject(ctx context.Context, d defect) (detach func() error, err error) {
	cmd := exec.CommandContext(ctx, "strace", "-f", "-o", "/dev/null", "-p", strconv.Itoa(m.cmd.Process.Pid), "-e", "trace="+d.calls, "-e", "inject="+d.calls+":"+d.answer)
	told, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	attached := make(chan bool, 1)
	ended := make(chan error, 1)
	go func() {
		lines := bufio.NewReader(told)
		line, _ := lines.ReadString('\n')
		attached <- strings.Contains(line, "attached")
		_, _ = io.Copy(io.Discard, lines)
		ended <- cmd.Wait()
	}()
	detach = func() error {
		_ = cmd.Process.Signal(syscall.SIGINT) // it may have ended with the node
		err := <-ended
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			return nil // by the signal
		}
		return err
	}
	select {
	case ok := <-attached:
		if ok {
			return detach, nil
		}
	case <-time.After(attachLimit):
	}
	return nil, errors.Join(fmt.Errorf("strace does not attach to %s", m.host.Name), detach())
}

// out waits until a drive of a node is out.
func (m *member) out(ctx context.Context) error {
	timeout := limit.Relaxed(outLimit)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		status, err := m.f.status(ctx)
		if err == nil {
			for i := range status.Drives {
				if d := &status.Drives[i]; d.NodeName == m.host.Name && d.Out {
					return nil
				}
			}
		}
		if pauseFor(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%s fails, and no drive was out after %s (%w)", m.host.Name, timeout, err)
		}
	}
}

// scrub has a node look at all that its drives hold, and waits for that.
func (m *member) scrub(ctx context.Context) error {
	scrubs := func() float64 {
		_, body := m.fetch("/-/metrics")
		return metricOf(body, "holdfast_scrubs_total")
	}
	before := scrubs()
	if _, err := call(ctx, m.front.HTTP(), root(), http.MethodPost, m.address(), "scrub"); err != nil {
		return err
	}
	return m.await(ctx, "scrubbed", limit.Relaxed(healLimit), func() bool { return scrubs() > before })
}
