package steps

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"golang.org/x/sys/unix"
)

// Failure selects one step that returns an error instead of being executed. The program keeps
// running.
//
// The step is selected by its kind, because its position among all steps varies with thread
// scheduling. The zero Failure selects no step.
type Failure struct {
	Kind  string // a key in the map returned by Kinds
	N     int    // 1-based index among the steps of that kind
	Errno unix.Errno
	// Before, if set, is called while the selected step is blocked. Other steps can continue during
	// the call.
	Before func()
}

// StartFailing is like Start, but makes one step return an error instead of killing the program.
func StartFailing(cmd *exec.Cmd, f Failure) (*Tracer, error) {
	return start(&Tracer{cmd: cmd, failure: f})
}

// ScheduleFailure resets the step counters and schedules the failure f.
func (t *Tracer) ScheduleFailure(f Failure) { t.arm(0, f) }

// Disarm cancels the scheduled failure if it has not occurred yet. If it has occurred, Disarm waits
// until the program has received the error and returns a description of the failed step.
func (t *Tracer) Disarm() (failedStep string) {
	t.mu.Lock()
	failedStep, t.failed, t.failure = t.failed, "", Failure{}
	t.mu.Unlock()
	t.failing.Wait()
	return failedStep
}

// Kinds returns the number of steps of each kind since the counters were last reset. A kind
// consists of the system call, the parent directory and the file name, with every number replaced
// by N, as in "pwrite raft/N.log".
func (t *Tracer) Kinds() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.kinds)
}

// maybeFailStep increments the counter for the step's kind. If the step matches the scheduled
// Failure, it makes the step fail and returns true. The caller must hold mu.
func (t *Tracer) maybeFailStep(id uint64, call, path string) bool {
	kind := stepKind(call, path)
	if t.kinds == nil {
		t.kinds = map[string]int{}
	}
	t.kinds[kind]++
	f := t.failure
	if kind != f.Kind || t.kinds[kind] != f.N {
		return false
	}
	t.failed = call + " " + path
	t.failing.Go(func() {
		if f.Before != nil {
			f.Before()
		}
		t.respond(response{id: id, errno: -int32(f.Errno)})
	})
	return true
}

// numberPattern matches decimal numbers anywhere, and hexadecimal numbers that form a whole word.
var numberPattern = regexp.MustCompile(`\b[0-9a-f]{2,}\b|[0-9]+`)

func stepKind(call, path string) string {
	if path == "" {
		return call
	}
	name := filepath.Join(filepath.Base(filepath.Dir(path)), filepath.Base(path))
	return call + " " + numberPattern.ReplaceAllString(name, "N")
}

// syscallPath returns the path of the file that a system call operates on. It returns "" if the
// call operates on something else, such as a memory address.
func syscallPath(n *notification) string {
	switch n.nr {
	case unix.SYS_MSYNC:
		return ""
	case unix.SYS_OPENAT, unix.SYS_MKDIRAT, unix.SYS_UNLINKAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT:
		return readString(n.pid, n.args[1])
	}
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", n.pid, n.args[0]))
	if err != nil || !filepath.IsAbs(path) { // a socket or a pipe
		return ""
	}
	return path
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// readString returns the NUL-terminated path at the given address in the memory of process pid, or
// "" if the process has exited.
func readString(pid uint32, address uint64) string {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return ""
	}
	defer memory.Close()
	b := make([]byte, unix.PathMax)
	n, _ := memory.ReadAt(b, int64(address)) // the mapping may end after the string
	s, _, _ := bytes.Cut(b[:n], []byte{0})
	return string(s)
}
