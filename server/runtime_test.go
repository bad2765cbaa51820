package server

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestMemoryLimitExceedsLiveHeap(t *testing.T) {
	for live, want := range map[uint64]int64{0: 512 << 20, 300 << 20: 512 << 20, 600 << 20: 900 << 20, ^uint64(0): 3 << 39} {
		if got := heapMemoryLimit(live); got != want {
			t.Errorf("%d bytes are in use: the limit is %d, want %d", live, got, want)
		}
	}
}

func TestThrottleMonitorThread(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	if err := throttleMonitorThread(); errors.Is(err, os.ErrPermission) {
		t.Skip("not permitted in this container:", err)
	} else if err != nil {
		t.Fatal(err)
	}
	monitor, err := monitorThreadID()
	if err != nil {
		t.Fatal(err)
	}
	if slack, err := os.ReadFile(timerSlackPath(monitor)); err != nil || strings.TrimSpace(string(slack)) != strconv.Itoa(monitorSlack) {
		t.Errorf("timer slack is %s, %v", slack, err)
	}
}

func TestGCPercentKeepsHeadroom(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 16 << 20: 400, 64 << 20: 200, 128 << 20: 100, 1 << 30: 50, ^uint64(0): 50} {
		if got := gcPercent(live); got != want {
			t.Errorf("%d bytes are in use: GOGC is %d, want %d", live, got, want)
		}
	}
}
