package sysinfo

import (
	"fmt"
	"io/fs"
	"time"
)

// CPUTime holds the time that threads spent running and the time that they spent waiting for a CPU.
// Waiting includes throttling by a cgroup's CPU limit.
type CPUTime struct{ Running, Waiting time.Duration }

// CPUMeter accumulates the CPU times of this process. It is not safe for concurrent use.
type CPUMeter struct {
	threads map[string]CPUTime // at the previous Read, by thread ID
	total   CPUTime
}

// Read returns the totals of all threads. They never decrease, even if threads exit, and remain
// zero on systems other than Linux. The root argument is the file system that contains /proc.
func (m *CPUMeter) Read(root fs.FS) CPUTime {
	const tasks = "proc/self/task"
	entries, err := fs.ReadDir(root, tasks)
	if err != nil {
		return m.total
	}
	threads := make(map[string]CPUTime, len(entries))
	for _, e := range entries {
		now, before := CPUTime{}, m.threads[e.Name()]
		text, _ := fs.ReadFile(root, tasks+"/"+e.Name()+"/schedstat") // the thread may have exited
		if _, err := fmt.Sscan(string(text), &now.Running, &now.Waiting); err != nil {
			now = before
		}
		threads[e.Name()] = now
		m.total.Running += max(0, now.Running-before.Running)
		m.total.Waiting += max(0, now.Waiting-before.Waiting)
	}
	m.threads = threads
	return m.total
}
