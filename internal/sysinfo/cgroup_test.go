package sysinfo

import (
	"testing"
	"testing/fstest"
)

func TestMemoryLimitIsLowestOfAncestors(t *testing.T) {
	const v1, v2 = "1 1 0:1 /a /cg rw - cgroup cgroup rw,memory\n", "1 1 0:1 / /cg rw - cgroup2 cgroup2 rw\n"
	for _, c := range []struct {
		group, mount, file, content string
		want                        int64
	}{
		{"0::/", v2, "memory.max", "512\n", 512},
		{"0::/a/b", v2, "a/memory.max", "512\n", 512},
		{"0::/a/b", v2, "a/b/memory.max", "max\n", 0},
		{"0::/a/b", v2, "c/memory.max", "512\n", 0},
		{"4:memory:/a/b", v1, "b/memory.limit_in_bytes", "512\n", 512},
		{"4:memory:/a", v1, "memory.limit_in_bytes", "9223372036854771712\n", 0},
		{"4:memory:/a", v1, "memory.stat", "rss 1\nhierarchical_memory_limit 512\nswap 0\n", 512},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.group)},
			"proc/self/mountinfo": {Data: []byte(c.mount)}, "cg/" + c.file: {Data: []byte(c.content)}}
		if got := MemoryLimit(root); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
