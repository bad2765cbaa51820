package server

import (
	"errors"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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

// The collector's settings apply to the whole process, so this test must not run in parallel.
func TestTuneMemoryKeepsExplicitSettings(t *testing.T) {
	const initialPercent, initialLimit, flagLimit = 77, 7 << 30, 9 << 30
	defer debug.SetGCPercent(debug.SetGCPercent(initialPercent))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	live := make([]byte, 2*heapHeadroom) // large enough to require minGCPercent
	defer runtime.KeepAlive(live)
	runtime.GC()
	for _, c := range []struct {
		gogc, gomemlimit string
		flag             int64
		percent, limit   uint64
	}{
		{"", "", flagLimit, minGCPercent, flagLimit},
		{"", "7GiB", 0, minGCPercent, initialLimit},
		{"77", "", flagLimit, initialPercent, flagLimit},
	} {
		t.Setenv("GOGC", c.gogc)
		t.Setenv("GOMEMLIMIT", c.gomemlimit)
		debug.SetGCPercent(initialPercent)
		debug.SetMemoryLimit(initialLimit)
		synctest.Test(t, func(t *testing.T) {
			tuneMemory(t.Context(), c.flag, math.MaxInt64)
			time.Sleep(2 * memoryLimitInterval)
		})
		got := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
		metrics.Read(got)
		if percent, limit := got[0].Value.Uint64(), got[1].Value.Uint64(); percent != c.percent || limit != c.limit {
			t.Errorf("%+v: GOGC is %d, and the limit is %d", c, percent, limit)
		}
	}
}
