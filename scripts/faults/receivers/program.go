package receivers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Program controls a server process that can be killed, paused and slowed down.
type Program struct {
	// Start starts the process and returns once it is reachable.
	Start func(context.Context) (*os.Process, error)
	// Kill kills the process and waits for it to exit.
	Kill func()

	process      *os.Process
	mode         Mode
	stopThrottle func() // ends Slow mode
}

const (
	// To slow a process down, Program repeatedly suspends it for throttlePause and then lets it run
	// for throttleRun.
	throttlePause, throttleRun = 150 * time.Millisecond, 50 * time.Millisecond
	// startTimeout is how long a process may take to start. It is generous because the machine may
	// be busy with other work.
	startTimeout = 5 * time.Minute
)

// SetMode kills, suspends or throttles the process if the mode requires it. For all other modes,
// SetMode only ensures that the process is running, and the caller must configure the server
// accordingly.
func (p *Program) SetMode(ctx context.Context, mode Mode) error {
	if p.stopThrottle != nil {
		p.stopThrottle()
		p.stopThrottle = nil
	}
	prev := p.mode
	p.mode = mode
	if prev == Hanging {
		if err := p.process.Signal(syscall.SIGCONT); err != nil {
			return err
		}
	}
	if prev == Down || p.process == nil {
		var err error
		if p.process, err = p.Start(ctx); err != nil {
			return err
		}
	}
	switch mode {
	case Down:
		p.Kill()
	case Hanging:
		return p.suspend(ctx)
	case Slow:
		p.startThrottle()
	}
	return nil
}

// suspend sends SIGSTOP and waits until all threads have stopped. Stopping is not immediate on a
// busy machine.
func (p *Program) suspend(ctx context.Context) error {
	if err := p.process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return pollUntil(ctx, func() bool {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.process.Pid))
		return err == nil && !slices.ContainsFunc(threads, func(path string) bool {
			text, err := os.ReadFile(path)
			_, state, _ := strings.Cut(string(text), ") ") // the state follows the command name
			return err == nil && !strings.HasPrefix(state, "T")
		})
	})
}

// pollUntil polls until cond returns true, for at most startTimeout.
func pollUntil(ctx context.Context, cond func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for !cond() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

// startThrottle slows the process down by repeatedly suspending and resuming it.
func (p *Program) startThrottle() {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		for ctx.Err() == nil {
			_ = p.process.Signal(syscall.SIGSTOP) // if the process has exited, its clients will report that
			time.Sleep(throttlePause)
			_ = p.process.Signal(syscall.SIGCONT)
			time.Sleep(throttleRun)
		}
	})
	p.stopThrottle = func() { cancel(); done.Wait() }
}

// Abort kills the process if it is running.
func (p *Program) Abort() {
	if p.stopThrottle != nil {
		p.stopThrottle()
	}
	if p.process != nil && p.mode != Down {
		p.Kill()
	}
}

// newProgram returns a Program that runs the named command in dir and writes its log to a file in
// dir. The command must listen on address.
func newProgram(dir, address, name string, args ...string) *Program {
	var cmd *exec.Cmd
	var ended chan struct{}
	kill := func() { _ = cmd.Process.Kill(); <-ended }
	start := func(ctx context.Context) (*os.Process, error) {
		log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		cmd, ended = exec.Command(name, args...), make(chan struct{})
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		go func() { _ = cmd.Wait(); close(ended) }()
		if err := waitListening(ctx, address, ended); err != nil {
			kill()
			text, _ := os.ReadFile(log.Name())
			return nil, fmt.Errorf("%s: %w\n%s", name, err, text[max(0, len(text)-2000):])
		}
		return cmd.Process, nil
	}
	return &Program{Start: start, Kill: kill}
}

// waitListening waits until address accepts connections. It fails if the process exits first.
func waitListening(ctx context.Context, address string, exited <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-exited:
			return errors.New("process exited during startup")
		case <-ctx.Done():
			return err
		case <-time.After(20 * time.Millisecond):
		}
	}
}
