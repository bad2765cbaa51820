package server

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cluster/operations"
	"holdfast/internal/sysinfo"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// mountsFile is the file that lists the mounted file systems on Linux. On other operating systems,
// the server does not report file system types.
const mountsFile = "/proc/self/mountinfo"

// checkNewDrivePath describes the file system on which a new drive at path would be created.
func (s *server) checkNewDrivePath(path string) (operations.Location, error) {
	return describeLocation(path, s.core.storage.localDriveStatuses(), s.cfg.OneDisk)
}

// describeLocation describes the file system that contains path. It adds a warning if the file
// system is on the system disk, which often indicates a mistyped path. It also adds a warning if an
// existing drive already uses the file system. If oneDisk is true, both warnings are omitted.
func describeLocation(path string, drives []node.Status, oneDisk bool) (operations.Location, error) {
	existing := path
	for !pathExists(existing) && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
	}
	space, err := vfs.OS{}.Space(existing)
	if err != nil {
		return operations.Location{}, fmt.Errorf("cannot determine the free space in %s: %w", existing, err)
	}
	p := operations.Location{Path: path, Mount: cmp.Or(mountPoint(existing), "/"), Total: space.Total, Free: space.Free}
	if mounts, err := os.ReadFile(mountsFile); err == nil {
		p.FileSystem = describeMount(string(mounts), p.Mount)
	}
	if oneDisk {
		if parent := filepath.Dir(path); !pathExists(parent) { // with oneDisk, the parent directory is expected to exist
			p.Doubts = []string{fmt.Sprintf("%s does not exist and would be created; check the path", parent)}
		}
		return p, nil
	}
	var sharing []string
	location := sysinfo.LocateDisk(existing)
	for i := range drives {
		switch d := &drives[i]; {
		case filepath.Clean(d.Path) == path: // already a drive
			return p, nil
		case d.FileSystem == cmp.Or(location.Pool, space.Device) && space.Device != 0:
			sharing = append(sharing, d.Path)
		}
	}
	if len(sharing) > 0 {
		slices.Sort(sharing)
		p.Doubts = append(p.Doubts, fmt.Sprintf("%s is on the same file system as %s, so they share free space and will fail together", path, strings.Join(sharing, ", ")))
	}
	if system, err := (vfs.OS{}).Space("/"); err == nil && system.Device == space.Device {
		p.Doubts = append([]string{path + " is on the system disk because no other file system is mounted there; objects could fill the system disk"}, p.Doubts...)
	}
	return p, nil
}

// describeMount returns the file system type and device of a mount point, such as "xfs on
// /dev/sdb1". mounts holds the contents of mountsFile.
func describeMount(mounts, mountPath string) (description string) {
	escaped := strings.NewReplacer(`\`, `\134`, " ", `\040`, "\t", `\011`, "\n", `\012`).Replace(mountPath)
	for line := range strings.Lines(mounts) {
		mount, system, _ := strings.Cut(line, " - ")
		if f, s := strings.Fields(mount), strings.Fields(system); len(f) > 4 && f[4] == escaped && len(s) > 1 {
			description = s[0] + " on " + s[1] // later mounts hide earlier ones
		}
	}
	return description
}
