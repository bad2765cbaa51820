package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const cgroupRoot = "/sys/fs/cgroup"

// createCgroups creates a child of this process's cgroup in each hierarchy, so that the limits of
// this process also apply to the cluster. It returns the directories even if it fails.
func createCgroups(name string) (dirs []string, err error) {
	if _, err := os.Stat(filepath.Join(cgroupRoot, "memory")); err != nil {
		// With cgroup v2, the cluster would have to enable controllers in an existing cgroup.
		return nil, fmt.Errorf("the cluster needs cgroup v1; use a virtual machine that boots with systemd.unified_cgroup_hierarchy=0: %w", err)
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID, controllers, path
		if fields[1] == "" {
			continue // cgroup v2
		}
		dir := filepath.Join(cgroupRoot, strings.TrimPrefix(fields[1], "name="), fields[2], name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			return dirs, err
		}
		dirs = append(dirs, dir)
		set := func(file string, value []byte) {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, file), value, 0))
		}
		switch controllers := strings.Split(fields[1], ","); {
		case slices.Contains(controllers, "cpuset"):
			// A new cpuset has no CPUs and no memory.
			set("cgroup.clone_children", []byte("1"))
			for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
				value, failed := os.ReadFile(filepath.Join(dir, "..", file))
				err = errors.Join(err, failed)
				set(file, value)
			}
		case slices.Contains(controllers, "cpu"):
			// By default, the whole cluster would have the weight of a single thread.
			set("cpu.shares", fmt.Append(nil, 1024*nodeCount))
		}
		if err != nil {
			return dirs, err
		}
	}
	return dirs, nil
}

// removeCgroups removes cgroups that have no processes, and their descendants.
func removeCgroups(roots []string) (err error) {
	var dirs []string
	for _, root := range roots {
		err = errors.Join(err, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		}))
	}
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}

// hostSettings returns the kernel settings that Kubernetes or the chart would change on an ordinary
// node. It omits the settings that this kernel does not have.
func hostSettings() map[string]string {
	settings := map[string]string{}
	for _, pattern := range []string{
		"/proc/sys/vm/overcommit_memory", "/proc/sys/vm/panic_on_oom", "/proc/sys/vm/max_map_count",
		"/proc/sys/kernel/panic*", "/proc/sys/kernel/keys/*", "/proc/sys/kernel/hostname", "/proc/sys/net/ipv4/ip_forward",
		"/proc/sys/net/ipv4/conf/all/route_localnet", "/proc/sys/net/netfilter/nf_conntrack_max",
		"/proc/sys/net/netfilter/nf_conntrack_tcp_*", "/sys/module/nf_conntrack/parameters/hashsize",
	} {
		files, _ := filepath.Glob(pattern) // fails only for an invalid pattern
		for _, file := range files {
			if value, err := os.ReadFile(file); err == nil {
				settings[file] = strings.TrimSpace(string(value))
			}
		}
	}
	return settings
}

// checkHostSettings returns an error if a setting differs from an earlier result of hostSettings.
func checkHostSettings(before map[string]string) (err error) {
	after := hostSettings()
	for file, value := range before {
		if after[file] != value {
			err = errors.Join(err, fmt.Errorf("the host's %s has changed from %q to %q", file, value, after[file]))
		}
	}
	if err == nil {
		progress("%d kernel settings of the host are unchanged", len(before))
	}
	return err
}
