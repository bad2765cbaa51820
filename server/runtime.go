package server

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"time"

	"holdfast/internal/wait"
)

const (
	// gcPercent trades memory for CPU time. The live heap is small compared with what requests
	// allocate, so it can grow fivefold between collections. In benchmarks with four processes,
	// this improved small writes more than any other setting.
	gcPercent = 400
	// defaultMemoryLimit is the initial soft heap limit, in bytes. It keeps a burst of uploads from
	// growing the process fivefold. Allocations above it do not fail.
	defaultMemoryLimit = 512 << 20
	// memoryLimitInterval is how often the default memory limit is recalculated.
	memoryLimitInterval = time.Second
	// monitorSlack is the timer slack of the Go runtime's monitor thread (sysmon), in nanoseconds.
	monitorSlack = 1_000_000
)

// throttleMonitorThread makes the Go runtime's monitor thread wake up less often. While disk and
// socket writes block, that thread wakes every 70 µs, which accounts for a quarter of the CPU time
// of a large PUT when four nodes share two cores. Once per millisecond is sufficient. Linux allows
// only root to set the slack of another thread.
func throttleMonitorThread() error {
	monitor, err := monitorThreadID()
	if err != nil {
		return err
	}
	return writeThreadSlack(monitor, monitorSlack)
}

// monitorThreadID returns the ID of the runtime's monitor thread, which is the first thread created
// after the main thread. If thread IDs have wrapped around, it may return another thread, which
// then merely wakes up slightly late.
func monitorThreadID() (int, error) {
	all, err := listThreadIDs()
	if err != nil {
		return 0, err
	}
	if len(all) < 2 {
		return 0, fmt.Errorf("cannot find the monitor thread among %d threads", len(all))
	}
	return all[1], nil
}

// listThreadIDs returns the IDs of this process's threads in ascending order.
func listThreadIDs() ([]int, error) {
	entries, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return nil, err
	}
	var all []int
	for _, e := range entries {
		if n, err := strconv.Atoi(e.Name()); err == nil {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all, nil
}

func writeThreadSlack(thread, slack int) error {
	return os.WriteFile(slackFile(thread), []byte(strconv.Itoa(slack)), 0)
}

func slackFile(thread int) string { return fmt.Sprintf("/proc/%d/timerslack_ns", thread) }

// tuneMemory configures the garbage collector, except for settings made through GOGC or GOMEMLIMIT.
// limit is Config.MemoryLimit. If it is 0, a default limit of at most maxHeap is adjusted in the
// background until ctx is done.
func tuneMemory(ctx context.Context, limit, maxHeap int64) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	switch {
	case limit > 0:
		debug.SetMemoryLimit(limit)
	case os.Getenv("GOMEMLIMIT") == "":
		debug.SetMemoryLimit(min(defaultMemoryLimit, maxHeap))
		go adjustMemoryLimit(ctx, maxHeap)
	}
}

// adjustMemoryLimit keeps the default memory limit at least 50% above the live heap. With many
// drives and small writes, the tables being built exceed a fixed limit. The collector would then
// run continuously, which was measured to use a third of the CPU.
func adjustMemoryLimit(ctx context.Context, maxHeap int64) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for set := min(defaultMemoryLimit, maxHeap); ; {
		select {
		case <-time.After(wait.NextTick(memoryLimitInterval)):
			metrics.Read(live)
			if want := min(memoryLimitFor(live[0].Value.Uint64()), maxHeap); want != set {
				set = want
				debug.SetMemoryLimit(set)
			}
		case <-ctx.Done():
			return
		}
	}
}

// memoryLimitFor returns the memory limit for a live heap of the given size in bytes.
func memoryLimitFor(live uint64) int64 {
	return max(defaultMemoryLimit, int64(min(live, 1<<40))*3/2)
}
