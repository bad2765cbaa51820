package steps

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Tracer intercepts the disk operations (steps) of one process.
type Tracer struct {
	cmd      *exec.Cmd
	listener int

	mu       sync.Mutex
	count    int // steps since Arm
	last     time.Time
	killAt   int // step before which to kill the process; 0 for none
	killedAt string

	kinds   map[string]int // steps per kind since Arm or ScheduleFailure
	failure Failure
	failed  string         // the step that failed
	failing sync.WaitGroup // done once the program has received the error
}

// Start runs cmd under a Tracer, which kills the program before its n-th step. If n is 0, the
// program is not killed. cmd must not have ExtraFiles.
func Start(cmd *exec.Cmd, n int) (*Tracer, error) { return start(&Tracer{cmd: cmd, killAt: n}) }

func start(tracer *Tracer) (*Tracer, error) {
	cmd := tracer.cmd
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("steps: locate executable: %w", err)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("steps: %w", err)
	}
	defer unix.Close(pair[0])
	theirs := os.NewFile(uintptr(pair[1]), "listener")
	cmd.Args = append([]string{self, Subcommand, cmd.Path}, cmd.Args[1:]...)
	cmd.Path, cmd.ExtraFiles = self, []*os.File{theirs}
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		return nil, err
	}
	if tracer.listener, err = receiveListener(pair[0]); err != nil {
		return nil, errors.Join(err, cmd.Process.Kill())
	}
	go tracer.serve()
	return tracer, nil
}

// receiveListener receives the seccomp listener descriptor from the child.
func receiveListener(socket int) (int, error) {
	rights := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(socket, make([]byte, 1), rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, fmt.Errorf("steps: %w", err)
	}
	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if err != nil || len(messages) != 1 {
		return 0, errors.New("steps: cannot trace the program; see its output for the reason")
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, fmt.Errorf("steps: %w", err)
	}
	return fds[0], nil
}

// These types mirror the kernel's struct seccomp_notif and struct seccomp_notif_resp.
type (
	notification struct {
		id         uint64
		pid, flags uint32
		nr         int32
		arch       uint32
		ip         uint64
		args       [6]uint64
	}
	response struct {
		id    uint64
		val   int64
		errno int32
		flags uint32
	}
)

// serve handles one step at a time until the process exits.
func (t *Tracer) serve() {
	defer unix.Close(t.listener)
	defer t.failing.Wait()
	ready := []unix.PollFd{{Fd: int32(t.listener), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(ready, -1); err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			if ready[0].Revents != 0 {
				return // all traced threads have exited
			}
			continue
		}
		var n notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(t.listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno != 0 {
			continue // the process exited in the meantime
		}
		if t.handleStep(&n) { // otherwise the step blocks until it fails or the process is killed
			t.respond(response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE})
		}
	}
}

func (t *Tracer) respond(r response) {
	// the process may have exited
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(t.listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
}

// handleStep counts a step and reports whether it may proceed. When the count reaches killAt,
// handleStep kills the program. As in a real crash, this may also interrupt steps that other
// threads have just started.
func (t *Tracer) handleStep(n *notification) bool {
	call, path := stepSyscalls[uint32(n.nr)], syscallPath(n)
	if n.nr == unix.SYS_WRITE && (path == "" || n.args[2] == 0) { // not a file, or nothing to write
		return true
	}
	if n.nr == unix.SYS_OPENAT && isRegularFile(path) { // opening an existing file is not a step
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count, t.last = t.count+1, time.Now()
	if t.killAt == 0 || t.count < t.killAt {
		return !t.maybeFailStep(n.id, call, path)
	}
	if t.killedAt == "" {
		_ = t.cmd.Process.Kill() // the process may have exited
		t.killedAt = strings.TrimSpace(call + " " + path)
	}
	return false
}

// Arm resets the step counter and schedules the program to be killed before the n-th step from now.
// If n is 0, the program is not killed.
func (t *Tracer) Arm(n int) { t.arm(n, Failure{}) }

func (t *Tracer) arm(n int, f Failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count, t.killAt, t.last = 0, n, time.Now()
	t.kinds, t.failure = nil, f
}

// Progress returns the number of steps since Arm was called, and the time since the most recent
// step.
func (t *Tracer) Progress() (steps int, idle time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count, time.Since(t.last)
}

// KilledAt describes the step that the program was about to execute when it was killed. It returns
// "" if the program was not killed.
func (t *Tracer) KilledAt() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.killedAt
}
