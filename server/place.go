package server

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cluster/operate"
	"holdfast/internal/disks"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// mountsFile lists the mounted file systems on Linux. Elsewhere their types are not shown.
const mountsFile = "/proc/self/mountinfo"

// place says where a directory lies that is to become a drive.
func (s *server) place(path string) (operate.Place, error) {
	return placeOf(path, s.core.storage.localFleet(), s.cfg.OneDisk)
}

// placeOf doubts a directory on the system disk, which is where one lands whose name is mistyped, and one on the file system of
// another drive. oneDisk: the operator has said that all drives are on one.
func placeOf(path string, drives []node.Status, oneDisk bool) (operate.Place, error) {
	at := path
	for !there(at) && at != filepath.Dir(at) {
		at = filepath.Dir(at)
	}
	room, err := vfs.OS{}.Space(at)
	if err != nil {
		return operate.Place{}, fmt.Errorf("look at %s: %w", at, err)
	}
	p := operate.Place{Path: path, Mount: cmp.Or(mountPoint(at), "/"), Total: room.Total, Free: room.Free}
	if mounts, err := os.ReadFile(mountsFile); err == nil {
		p.FileSystem = fileSystemAt(string(mounts), p.Mount)
	}
	if oneDisk {
		if parent := filepath.Dir(path); !there(parent) { // a new directory beside others is what one expects there
			p.Doubts = []string{fmt.Sprintf("%s does not exist, and would be created: is the name right?", parent)}
		}
		return p, nil
	}
	var beside []string
	location := disks.Locate(at)
	for i := range drives {
		switch d := &drives[i]; {
		case filepath.Clean(d.Path) == path: // it is one already
			return p, nil
		case d.FileSystem == cmp.Or(location.Pool, room.Device) && room.Device != 0:
			beside = append(beside, d.Path)
		}
	}
	if len(beside) > 0 {
		slices.Sort(beside)
		p.Doubts = append(p.Doubts, fmt.Sprintf("%s is on the same file system as %s: they fill up together, and fail together", path, strings.Join(beside, ", ")))
	}
	if system, err := (vfs.OS{}).Space("/"); err == nil && system.Device == room.Device {
		p.Doubts = append([]string{path + " is on the system disk, because no file system is mounted there: objects would fill it up"}, p.Doubts...)
	}
	return p, nil
}

// fileSystemAt finds a mount in the table of Linux: its type and its device, such as "xfs on /dev/sdb1".
func fileSystemAt(mounts, point string) (found string) {
	escaped := strings.NewReplacer(`\`, `\134`, " ", `\040`, "\t", `\011`, "\n", `\012`).Replace(point)
	for line := range strings.Lines(mounts) {
		mount, system, _ := strings.Cut(line, " - ")
		if f, s := strings.Fields(mount), strings.Fields(system); len(f) > 4 && f[4] == escaped && len(s) > 1 {
			found = s[0] + " on " + s[1] // the last one lies on top
		}
	}
	return found
}
