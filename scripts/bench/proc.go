package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// ticksPerSecond is USER_HZ, the time unit of /proc/PID/stat on every Linux platform that Go
// supports.
const ticksPerSecond = 100

const memorySampleInterval = 100 * time.Millisecond

// processTree returns the given process IDs and the IDs of all their current descendants.
func processTree(pids []int) []int {
	children := map[int][]int{}
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range stats {
		if f := statFields(path); len(f) > 1 {
			pid, _ := strconv.Atoi(strings.Split(path, "/")[2])
			parent, _ := strconv.Atoi(f[1])
			children[parent] = append(children[parent], pid)
		}
	}
	all := append([]int{}, pids...)
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	return all
}

// statFields returns the fields of a /proc/PID/stat file, starting with the third field (the
// process state). It skips the process name, which may contain spaces and parentheses.
func statFields(path string) []string {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
}

// cpuSeconds returns the total user and system time that the processes have used.
func cpuSeconds(pids []int) float64 {
	sum := 0.0
	for _, pid := range pids {
		f := statFields("/proc/" + strconv.Itoa(pid) + "/stat")
		if len(f) < 13 {
			continue
		}
		user, _ := strconv.ParseFloat(f[11], 64)
		system, _ := strconv.ParseFloat(f[12], 64)
		sum += (user + system) / ticksPerSecond
	}
	return sum
}

// cpuPerNode returns the CPU seconds used by each of the target's processes. Each value includes
// the descendants of the process.
func (t *target) cpuPerNode() []float64 {
	var all []float64
	for _, pid := range t.pids {
		all = append(all, cpuSeconds(processTree([]int{pid})))
	}
	return all
}

// machineCPUSeconds returns the total busy time of all cores since boot, in seconds.
func machineCPUSeconds() float64 {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	line, _, _ := strings.Cut(string(b), "\n")
	sum := 0.0
	for i, text := range strings.Fields(line) {
		// The fields are user, nice, system, idle, iowait, irq, softirq and steal. Time stolen by a
		// hypervisor counts as busy.
		if i == 0 || i == 4 || i == 5 || i > 8 {
			continue
		}
		n, _ := strconv.ParseFloat(text, 64)
		sum += n / ticksPerSecond
	}
	return sum
}

// selfCPU returns the CPU seconds used by this process. It uses getrusage, which is more precise
// than /proc.
func selfCPU() float64 {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}

// memoryUsage returns the total resident and anonymous memory of the processes, in MiB.
func memoryUsage(pids []int) (resident, anonymous float64) {
	for _, pid := range pids {
		b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(b)) {
			name, value, _ := strings.Cut(line, ":")
			kib, _ := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 64)
			switch name {
			case "VmRSS":
				resident += kib / 1024
			case "RssAnon":
				anonymous += kib / 1024
			}
		}
	}
	return resident, anonymous
}

// memoryWatcher tracks the peak memory usage of a set of processes until it is stopped.
type memoryWatcher struct {
	resident, anonymous float64
	quit                chan struct{}
	wait                sync.WaitGroup
}

func watchMemory(pids []int) *memoryWatcher {
	p := &memoryWatcher{quit: make(chan struct{})}
	p.wait.Go(func() {
		tick := time.NewTicker(memorySampleInterval)
		defer tick.Stop()
		for {
			r, a := memoryUsage(pids)
			p.resident, p.anonymous = max(p.resident, r), max(p.anonymous, a)
			select {
			case <-p.quit:
				return
			case <-tick.C:
			}
		}
	})
	return p
}

func (w *memoryWatcher) stop() (resident, anonymous float64) {
	close(w.quit)
	w.wait.Wait()
	return w.resident, w.anonymous
}
