package server

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestIdleDetector(t *testing.T) {
	var idle idleDetector
	written := uint64(1 << 40) // the counter can start at any value
	look := func(looks int, bytes uint64) (rests bool) {
		for range looks {
			written += bytes
			rests = idle.observe(written)
		}
		return rests
	}
	if look(1, 0); look(minIdleChecks-1, maxIdleBytes) {
		t.Error("reported idle too early")
	}
	if !look(1, maxIdleBytes) {
		t.Error("not reported idle although only heartbeats were written")
	}
	if look(1, maxIdleBytes+1) {
		t.Error("reported idle while writing")
	}
	if look(minIdleChecks-1, 0) {
		t.Error("reported idle too soon after a write")
	}
}

func TestWrittenBytesAreCounted(t *testing.T) {
	before, err := writtenBytes()
	if err != nil {
		t.Skip("write counters are not available:", err)
	}
	const size = 100 << 10
	if err := os.WriteFile(t.TempDir()+"/file", make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	if after, err := writtenBytes(); err != nil || after-before < size {
		t.Errorf("%d bytes after %d were written, %v", after-before, size, err)
	}
}

// A thread that is missed would keep waking the idle process, or would be slow once the process is
// busy again.
func TestTimerSlackAppliesToAllThreads(t *testing.T) {
	if err := setTimerSlack(idleSlack, idleSlack); errors.Is(err, os.ErrPermission) {
		t.Skip("requires root:", err)
	} else if err != nil {
		t.Fatal(err)
	}
	checkSlack(t, idleSlack, idleSlack)
	if err := setTimerSlack(defaultSlack, monitorSlack); err != nil {
		t.Fatal(err)
	}
	checkSlack(t, defaultSlack, monitorSlack)
}

func checkSlack(t *testing.T, others, monitor int) {
	t.Helper()
	all, err := listThreadIDs()
	if err != nil {
		t.Fatal(err)
	}
	for i, thread := range all {
		want := others
		if i == 1 {
			want = monitor
		}
		text, err := os.ReadFile(timerSlackPath(thread))
		if err != nil {
			continue // the thread has exited
		}
		if got := strings.TrimSpace(string(text)); got != strconv.Itoa(want) {
			t.Errorf("thread %d has a slack of %s ns, want %d", i, got, want)
		}
	}
}
