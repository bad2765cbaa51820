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

// Tracer intercepts the steps of one process.
type Watch struct {
	cmd      *exec.Cmd
	listener int

	mu     sync.Mutex
	count  int // steps since Arm
	last   time.Time
	at     int // step before which to kill the process; 0 for none
	struck string

	kinds   map[string]int // steps per kind since Arm or Fail
	failure Failure
	failed  string         // the step that failed
	failing sync.WaitGroup // done once the program has received the error
}

// Start starts cmd under a Tracer and kills it before its n-th step. If n is 0, the program is not
// killed. cmd must not have ExtraFiles.
func Start(cmd *exec.Cmd, n int) (*Watch, error) { return start(&Watch{cmd: cmd, at: n}) }

func start(w *Watch) (*Watch, error) {
	cmd := w.cmd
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
	cmd.Args = append([]string{self, Verb, cmd.Path}, cmd.Args[1:]...)
	cmd.Path, cmd.ExtraFiles = self, []*os.File{theirs}
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		return nil, err
	}
	if w.listener, err = receive(pair[0]); err != nil {
		return nil, errors.Join(err, cmd.Process.Kill())
	}
	go w.serve()
	return w, nil
}

// receiveListener receives the seccomp listener descriptor from the child.
func receive(socket int) (int, error) {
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
func (w *Watch) serve() {
	defer unix.Close(w.listener)
	defer w.failing.Wait()
	ready := []unix.PollFd{{Fd: int32(w.listener), Events: unix.POLLIN}}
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
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(w.listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno != 0 {
			continue // the process exited in the meantime
		}
		if w.pass(&n) { // otherwise the step blocks until it fails or the process is killed
			w.respond(response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE})
		}
	}
}

func (w *Watch) respond(r response) {
	// the process may have exited
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(w.listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
}

// handleStep counts a step and reports whether it may proceed. At the armed step it kills the
// program, which may also interrupt steps that other threads have just started, as in a real crash.
func (w *Watch) pass(n *notification) bool {
	call, path := calls[uint32(n.nr)], pathOf(n)
	if n.nr == unix.SYS_WRITE && path == "" { // not a file
		return true
	}
	if n.nr == unix.SYS_OPENAT && isFile(path) { // nothing is created
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count, w.last = w.count+1, time.Now()
	if w.at == 0 || w.count < w.at {
		return !w.fails(n.id, call, path)
	}
	if w.struck == "" {
		_ = w.cmd.Process.Kill() // the process may have exited
		w.struck = strings.TrimSpace(call + " " + path)
	}
	return false
}

// Arm resets the step counter and kills the program before the n-th step from now. If n is 0, the
// program is not killed.
func (w *Watch) Arm(n int) { w.arm(n, Failure{}) }

func (w *Watch) arm(n int, f Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count, w.at, w.last = 0, n, time.Now()
	w.kinds, w.failure = nil, f
}

// Count returns the number of steps since Arm and the time since the last one.
func (w *Watch) Count() (steps int, quiet time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count, time.Since(w.last)
}

// KilledAt describes the step before which the program was killed, or returns "" if it was not
// killed.
func (w *Watch) Struck() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.struck
}
