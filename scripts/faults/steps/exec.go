package steps

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Subcommand is the first argument that Start passes when it re-executes this program. The main
// function must call Exec when it receives this argument.
const Subcommand = "under-watch"

// socketFD is the descriptor of the socket over which the child sends the seccomp listener to its
// parent.
const socketFD = 3

// stepSyscalls maps the number of each intercepted system call to its name.
var stepSyscalls = map[uint32]string{
	unix.SYS_PWRITE64: "pwrite", unix.SYS_PWRITEV: "pwritev", unix.SYS_PWRITEV2: "pwritev2", unix.SYS_FSYNC: "fsync", unix.SYS_FDATASYNC: "fdatasync", unix.SYS_MSYNC: "msync",
	unix.SYS_SYNC_FILE_RANGE: "sync_file_range", unix.SYS_FTRUNCATE: "ftruncate", unix.SYS_FALLOCATE: "fallocate",
	unix.SYS_RENAMEAT: "rename", unix.SYS_RENAMEAT2: "rename", unix.SYS_LINKAT: "link", unix.SYS_UNLINKAT: "unlink", unix.SYS_MKDIRAT: "mkdir",
	unix.SYS_OPENAT: "create", unix.SYS_WRITE: "write",
}

// Exec replaces this process with the program args[0]. The program runs under a seccomp filter that
// blocks each step until the parent process allows it.
func Exec(args []string) error {
	runtime.LockOSThread() // the filter is per thread, so exec must run on the same thread
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("steps: %w", err)
	}
	listener, err := installFilter()
	if err != nil {
		return err
	}
	if err := unix.Sendmsg(socketFD, []byte{0}, unix.UnixRights(listener), nil, 0); err != nil {
		return fmt.Errorf("steps: send seccomp listener to parent: %w", err)
	}
	unix.CloseOnExec(socketFD)
	return fmt.Errorf("steps: run %s: %w", args[0], syscall.Exec(args[0], args, os.Environ()))
}

// installFilter installs a seccomp filter on the current thread and returns its listener. The
// filter reports the calls in stepSyscalls to the listener and allows all other calls.
func installFilter() (listener int, err error) {
	code := []unix.SockFilter{load(0)} // the first field of struct seccomp_data is the system call number
	for nr := range stepSyscalls {
		rule := syscallRule(nr)
		code = append(append(code, jump(unix.BPF_JEQ, nr, 0, uint8(len(rule)))), rule...)
	}
	code = append(code, ret(unix.SECCOMP_RET_ALLOW))
	prog := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	// WAIT_KILLABLE_RECV prevents Go's preemption signals from interrupting a step.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&prog)))
	runtime.KeepAlive(code)
	if errno != 0 {
		return 0, fmt.Errorf("steps: seccomp user notifications are unavailable: %w", errno)
	}
	return int(fd), nil
}

// syscallRule returns the BPF instructions that decide whether to report system call number nr to
// the listener.
func syscallRule(nr uint32) []unix.SockFilter {
	notify, allow := ret(unix.SECCOMP_RET_USER_NOTIF), ret(unix.SECCOMP_RET_ALLOW)
	switch nr {
	case unix.SYS_OPENAT:
		const creates = unix.O_CREAT | unix.O_TMPFILE&^unix.O_DIRECTORY
		return []unix.SockFilter{loadArg(2), jump(unix.BPF_JSET, creates, 0, 1), notify, allow}
	case unix.SYS_WRITE:
		// Allow two kinds of writes: error messages on stderr, and the 8-byte write that wakes the
		// Go runtime's poller. They can occur before the parent has received the listener, and must
		// not block.
		const stderr, wakeUpBytes = 2, 8
		return []unix.SockFilter{
			loadArg(0), jump(unix.BPF_JGT, stderr, 0, 3),
			loadArg(2), jump(unix.BPF_JEQ, wakeUpBytes, 1, 0), notify, allow,
		}
	}
	return []unix.SockFilter{notify}
}

func load(offset uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
}

// loadArg returns an instruction that loads the low 32 bits of a system call's n-th argument. It
// assumes a little-endian machine.
func loadArg(n uint32) unix.SockFilter { return load(16 + 8*n) }

// jump returns an instruction that compares the loaded value with k, and skips ifTrue or ifFalse
// instructions depending on the result.
func jump(test uint16, k uint32, ifTrue, ifFalse uint8) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_JMP | test | unix.BPF_K, Jt: ifTrue, Jf: ifFalse, K: k}
}

func ret(action uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action}
}
