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

	"holdfast/internal/beat"
)

const (
	// gcPercent trades memory for time: the live heap is small beside what requests allocate, so
	// the collector may wait until it is five times as large. Measured: over four processes this
	// helped small writes more than anything else.
	gcPercent = 400
	// defaultMemoryLimit (bytes) is where the collector stops waiting, so that a burst of uploads
	// does not make the process five times its size. It is soft: nothing fails above it.
	defaultMemoryLimit = 512 << 20
	// limitEvery is how often the default limit is looked at again.
	limitEvery = time.Second
	// monitorSlack is how late the kernel may wake the runtime's monitor thread, in nanoseconds.
	monitorSlack = 1_000_000
)

// slowMonitorThread has the runtime's monitor thread sleep longer. While system calls block, as writes to disks and sockets
// do, it wakes up every 70 µs, which costs a quarter of the CPU of a large Put where four nodes share two cores; to look every
// millisecond for a processor that waits is enough. Linux lets only root say so of another thread.
func slowMonitorThread() error {
	monitor, err := monitorThread()
	if err != nil {
		return err
	}
	return writeSlack(monitor, monitorSlack)
}

// monitorThread is the thread that the runtime starts first, after the one that it was started on. Just when the system's
// thread IDs begin anew it is another one, which then wakes up a little late.
func monitorThread() (int, error) {
	all, err := threads()
	if err != nil {
		return 0, err
	}
	if len(all) < 2 {
		return 0, fmt.Errorf("%d threads", len(all))
	}
	return all[1], nil
}

// threads are those of the process, in order.
func threads() ([]int, error) {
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

func writeSlack(thread, slack int) error {
	return os.WriteFile(slackFile(thread), []byte(strconv.Itoa(slack)), 0)
}

func slackFile(thread int) string { return fmt.Sprintf("/proc/%d/timerslack_ns", thread) }

// tuneMemory sets the collector up until ctx ends, unless GOGC or GOMEMLIMIT say how. limit is Config.MemoryLimit.
// The default limit never exceeds maxHeap.
func tuneMemory(ctx context.Context, limit, maxHeap int64) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	switch {
	case limit > 0:
		debug.SetMemoryLimit(limit)
	case os.Getenv("GOMEMLIMIT") == "":
		debug.SetMemoryLimit(min(defaultMemoryLimit, maxHeap))
		go raiseLimit(ctx, maxHeap)
	}
}

// raiseLimit keeps the default limit half above what is in use: many drives under small writes need more than it
// (tables in the making), and a collector that can free nothing runs all the time: a third of the CPU, measured.
func raiseLimit(ctx context.Context, maxHeap int64) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for set := min(defaultMemoryLimit, maxHeap); ; {
		select {
		case <-time.After(beat.In(limitEvery)):
			metrics.Read(live)
			if want := min(memoryLimit(live[0].Value.Uint64()), maxHeap); want != set {
				set = want
				debug.SetMemoryLimit(set)
			}
		case <-ctx.Done():
			return
		}
	}
}

// memoryLimit is the limit for a heap of which the last collection left live bytes.
func memoryLimit(live uint64) int64 {
	return max(defaultMemoryLimit, int64(min(live, 1<<40))*3/2)
}
