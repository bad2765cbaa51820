package diagnostics

import (
	"context"
	"crypto/md5" //nolint:gosec // measured because every upload computes it
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"

	"holdfast/internal/quantity"
)

// maxCPUTestTime is the maximum duration of the CPU test. It spans ten cgroup CPU quota periods.
const maxCPUTestTime = time.Second

func (n *Node) testCPUs(ctx context.Context, nodes []member, o Options, report *Report) {
	report.CPUs = mapConcurrently(nodes, func(m member) CPUResult {
		rate, err := cpuMethod().call(ctx, n, m, o.timeout(StepCPU), min(o.Duration, maxCPUTestTime))
		return CPUResult{Node: m.Name, Rate: rate, Error: describeFailure(err)}
	})
}

// cpuMethod returns the RPC that measures single-threaded hashing speed. The speed drops if the
// node is throttled or its CPU is contended. Without this test, such a node would appear to have
// slow drives and a slow network.
func cpuMethod() method[time.Duration, int64] {
	return exclusiveMethod("CPU", func(_ *Node, ctx context.Context, duration time.Duration) (int64, error) {
		block, start, hashed := make([]byte, 64<<10), time.Now(), int64(0)
		for ; time.Since(start) < duration && ctx.Err() == nil; hashed += int64(len(block)) {
			block[0] = md5.Sum(block)[0] //nolint:gosec // see the import
		}
		return quantity.PerSecond(hashed, time.Since(start)), ctx.Err()
	})
}

// cpuUsage holds the CPU counters at one point in time.
type cpuUsage struct {
	at          time.Time
	process     time.Duration
	busy, total uint64 // clock ticks of the whole machine; 0 if unknown
}

func readCPUUsage() cpuUsage {
	u := cpuUsage{at: time.Now()}
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		u.process = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	var user, nice, system, idle, ioWait, irq, softIRQ, steal uint64
	text, _ := os.ReadFile("/proc/stat") // exists only on Linux
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &steal); err == nil {
		u.busy = user + nice + system + irq + softIRQ + steal
		u.total = u.busy + idle + ioWait
	}
	return u
}

// busySince returns the CPU utilization since an earlier reading, from 0 to 1. It returns the
// higher of the process and machine utilization, because either can be the bottleneck.
func (u cpuUsage) busySince(earlier cpuUsage) (busy float64) {
	if available := u.at.Sub(earlier.at) * time.Duration(runtime.GOMAXPROCS(0)); available > 0 {
		busy = float64(u.process-earlier.process) / float64(available)
	}
	if u.total > earlier.total && u.busy >= earlier.busy {
		busy = max(busy, float64(u.busy-earlier.busy)/float64(u.total-earlier.total))
	}
	return min(busy, 1)
}
