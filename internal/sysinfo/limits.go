package sysinfo

import (
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Limits holds numbers of open files and memory mappings for one process.
type Limits struct{ Files, Mappings int }

// ProcessLimits returns the soft limit on open files and vm.max_map_count. A limit that is unknown
// or does not exist is math.MaxInt32.
func ProcessLimits() Limits {
	l := Limits{Files: math.MaxInt32, Mappings: math.MaxInt32}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		l.Files = int(min(files.Cur, math.MaxInt32))
	}
	text, _ := os.ReadFile("/proc/sys/vm/max_map_count") // exists only on Linux
	if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		l.Mappings = n
	}
	return l
}
