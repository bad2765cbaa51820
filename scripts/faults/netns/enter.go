package netns

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
)

// envInside is the environment variable that marks the child process started by Enter.
const envInside = "HOLDFAST_FAULTS_INSIDE"

// Enter re-executes this program in new namespaces and waits for it to exit. The child process gets
// the same arguments, and env is added to its environment. In the child process, Enter returns true
// immediately.
func Enter(env ...string) (entered bool, err error) {
	if os.Getenv(envInside) != "" {
		return true, setUpMounts()
	}
	self, err := os.Executable()
	if err != nil {
		return false, fmt.Errorf("netns: locate executable: %w", err)
	}
	// Keep this thread alive, because the child and its descendants are killed when the thread that
	// created the child exits.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(append(os.Environ(), envInside+"=1"), env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = namespaceAttrs()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return false, fmt.Errorf("netns: create namespaces (requires root or unprivileged user namespaces): %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case <-signals:
			_ = cmd.Process.Signal(os.Interrupt) // the child may have exited
		case err := <-ended:
			var exit *exec.ExitError
			if errors.As(err, &exit) {
				return false, ErrFailed // the child has printed the reason
			}
			return false, err
		}
	}
}

// namespaceAttrs returns the attributes that start a process in new namespaces.
func namespaceAttrs() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL, Setpgid: true,
	}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return attr
}

// Probe returns an error if this machine cannot create virtual networks.
func Probe() error {
	for _, program := range requiredPrograms() {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	cmd := exec.Command("true")
	cmd.SysProcAttr = namespaceAttrs()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("cannot create namespaces as the current user: %w", err)
	}
	return nil
}

// requiredPrograms returns the external commands that the package runs.
func requiredPrograms() []string { return []string{"ip", "iptables"} }

// ErrFailed is returned by Enter if the child process failed. The child has already printed the
// reason.
var ErrFailed = errors.New("failed")

// setUpMounts stops mounts from propagating to the rest of the machine, and mounts a private /proc
// and /run.
func setUpMounts() error {
	for _, m := range []struct {
		source, target, kind string
		flags                uintptr
	}{
		{"", "/", "", syscall.MS_REC | syscall.MS_PRIVATE},
		{"", "/", "", syscall.MS_REC | syscall.MS_SHARED}, // propagate unmounts to the hosts' namespaces
		{"proc", "/proc", "proc", 0},
		{"tmpfs", "/run", "tmpfs", 0}, // holds the namespace names and the iptables lock
	} {
		if err := syscall.Mount(m.source, m.target, m.kind, m.flags, ""); err != nil {
			return fmt.Errorf("netns: mount %s: %w", m.target, err)
		}
	}
	return nil
}
