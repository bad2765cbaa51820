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
	// heapHeadroom is the number of bytes by which the heap may grow between collections. Most of the
	// live heap is memtables and buffers without pointers, so the cost of a collection hardly
	// depends on its size. minGCPercent and maxGCPercent limit the resulting GOGC.
	heapHeadroom               = 128 << 20
	minGCPercent, maxGCPercent = 50, 400
	// defaultMemoryLimit is the initial soft heap limit, in bytes. Without it, the heap could grow
	// fivefold during a burst of uploads. Allocations above the limit do not fail.
	defaultMemoryLimit = 512 << 20
	// memoryLimitInterval is how often the default memory limit and GOGC are recalculated.
	memoryLimitInterval = time.Second
	// monitorSlack is the timer slack of the Go runtime's monitor thread (sysmon), in nanoseconds.
	monitorSlack = 1_000_000
)

// throttleMonitorThread increases the timer slack of the Go runtime's monitor thread, so that the
// thread wakes up at most once per millisecond. By default, it wakes up every 70 µs while writes to
// disks or sockets are blocked. With four nodes on two cores, these wake-ups account for a quarter
// of the CPU time of a large PUT.
//
// Linux allows only root to set the slack of another thread.
func throttleMonitorThread() error {
	monitor, err := monitorThreadID()
	if err != nil {
		return err
	}
	return writeThreadSlack(monitor, monitorSlack)
}

// monitorThreadID returns the ID of the runtime's monitor thread, which is the first thread created
// after the main thread. If thread IDs have wrapped around, the result may identify a different
// thread. That is harmless, because that thread will merely wake up slightly late.
func monitorThreadID() (int, error) {
	all, err := listThreadIDs()
	if err != nil {
		return 0, err
	}
	if len(all) < 2 {
		return 0, fmt.Errorf("cannot find the Go runtime's sysmon thread (thread count: %d)", len(all))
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
	return os.WriteFile(timerSlackPath(thread), []byte(strconv.Itoa(slack)), 0)
}

func timerSlackPath(thread int) string { return fmt.Sprintf("/proc/%d/timerslack_ns", thread) }

// tuneMemory configures the garbage collector, but does not override GOGC. A positive limit
// (Config.MemoryLimit) becomes the soft heap limit. If neither limit nor GOMEMLIMIT is set,
// tuneMemory chooses a limit of at most maxHeap and adjusts it in the background until ctx is done.
func tuneMemory(ctx context.Context, limit, maxHeap int64) {
	ownGOGC := os.Getenv("GOGC") == ""
	if ownGOGC {
		debug.SetGCPercent(maxGCPercent)
	}
	ownLimit := limit <= 0 && os.Getenv("GOMEMLIMIT") == ""
	if ownLimit {
		limit = min(defaultMemoryLimit, maxHeap)
	}
	if limit > 0 {
		debug.SetMemoryLimit(limit)
	}
	go adjustCollector(ctx, maxHeap, ownLimit, ownGOGC)
}

// adjustCollector keeps the default memory limit at least 50% above the size of the live heap, but
// no higher than maxHeap. A fixed limit is too low when a node with many drives builds database
// tables for small writes. The garbage collector then runs continuously, which used a third of the
// CPU in benchmarks. adjustCollector also keeps GOGC at gcPercent. setLimit and setPercent select the
// settings that it may change.
func adjustCollector(ctx context.Context, maxHeap int64, setLimit, setPercent bool) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for limit, percent := min(defaultMemoryLimit, maxHeap), maxGCPercent; ; {
		select {
		case <-time.After(wait.NextTick(memoryLimitInterval)):
		case <-ctx.Done():
			return
		}
		metrics.Read(samples)
		live := samples[0].Value.Uint64()
		if want := min(heapMemoryLimit(live), maxHeap); setLimit && want != limit {
			limit = want
			debug.SetMemoryLimit(limit)
		}
		if want := gcPercent(live); setPercent && want != percent {
			percent = want
			debug.SetGCPercent(percent)
		}
	}
}

// gcPercent returns the GOGC that lets a live heap of the given size grow by heapHeadroom.
func gcPercent(liveBytes uint64) int {
	return int(min(max(100*heapHeadroom/max(liveBytes, 1), minGCPercent), maxGCPercent))
}

// heapMemoryLimit returns the soft memory limit for a live heap of the given size.
func heapMemoryLimit(liveBytes uint64) int64 {
	return max(defaultMemoryLimit, int64(min(liveBytes, 1<<40))*3/2)
}
