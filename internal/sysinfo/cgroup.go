package sysinfo

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// unlimited is the threshold above which a cgroup v1 value means "no limit".
const unlimited = 1 << 60

// MemoryLimit returns the lowest memory limit, in bytes, of the process's cgroup and its ancestors.
// It returns 0 if there is no limit or the limit cannot be read. The root argument is the file
// system that contains /proc and /sys.
func MemoryLimit(root fs.FS) (limit int64) {
	read := func(name string) string {
		b, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // A missing file sets no limit.
		return string(b)
	}
	lower := func(text string) {
		n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		if err == nil && n > 0 && n < unlimited && (limit == 0 || n < limit) {
			limit = n
		}
	}
	hasMemory := func(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }
	groups := map[string]string{} // cgroup paths, keyed by file system type
	for line := range strings.Lines(read("/proc/self/cgroup")) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case f[1] == "":
			groups["cgroup2"] = f[2]
		case hasMemory(f[1]):
			groups["cgroup"] = f[2]
		}
	}
	for line := range strings.Lines(read("/proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 || groups[system[0]] == "" || system[0] == "cgroup" && !hasMemory(system[2]) {
			continue
		}
		// In a container the mount may show only a subtree of the hierarchy.
		subtree := strings.TrimSuffix(strings.ReplaceAll(mount[3], `\134`, `\`), "/")
		group, ok := strings.CutPrefix(groups[system[0]]+"/", subtree+"/")
		if !ok {
			continue
		}
		for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
			for _, name := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
				lower(read(path.Join(mount[4], dir, name)))
			}
			// With cgroup v1, memory.stat also reports the limits of ancestors that are outside the
			// mount.
			_, rest, _ := strings.Cut(read(path.Join(mount[4], dir, "memory.stat")), "hierarchical_memory_limit ")
			value, _, _ := strings.Cut(rest, "\n")
			if lower(value); dir == "/" {
				break
			}
		}
	}
	return limit
}
