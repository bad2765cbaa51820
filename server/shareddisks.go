package server

import (
	"slices"
	"strings"

	"holdfast/internal/sysinfo"
)

// warnSharedFileSystems logs a single warning if several drives share a file system. Such drives
// fail together, so the actual redundancy is lower than it appears.
func (s *storage) warnSharedFileSystems() {
	if s.cfg.OneDisk {
		return
	}
	on := map[uint64][]string{}
	for _, d := range s.drives {
		if st := d.Status(); st.FileSystem != 0 {
			on[st.FileSystem] = append(on[st.FileSystem], st.Path)
		}
	}
	s.warnSharedDisks(on)
	var together []string
	for _, paths := range on {
		if len(paths) > 1 {
			together = append(together, strings.Join(paths, ", "))
		}
	}
	if len(together) > 0 {
		slices.Sort(together)
		s.cfg.Logger.Warn("multiple drives share a file system, which is a single point of failure; use a separate disk for each drive", "paths", strings.Join(together, "; "))
	}
}

// warnSharedDisks logs a warning if several file systems are on the same physical disk, for example
// on different partitions or logical volumes. paths lists the drives on each file system.
func (s *storage) warnSharedDisks(paths map[uint64][]string) {
	onDisk := map[string][]string{}
	for _, drives := range paths {
		for _, disk := range sysinfo.LocateDisk(drives[0]).Disks {
			if !slices.Contains(onDisk[disk], drives[0]) {
				onDisk[disk] = append(onDisk[disk], drives[0])
			}
		}
	}
	for disk, drives := range onDisk {
		if len(drives) > 1 {
			slices.Sort(drives)
			s.cfg.Logger.Warn("multiple drives share a disk, which is a single point of failure; use a separate disk for each drive", "disk", disk, "paths", strings.Join(drives, ", "))
		}
	}
}
