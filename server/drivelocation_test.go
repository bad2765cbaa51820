package server

import (
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/vfs"
	"holdfast/node"
)

// A mistyped path ends up on the file system of its nearest existing parent. The operator must be
// warned before it fills up.
func TestNewDriveWarnsAboutSharedFileSystem(t *testing.T) {
	dir := t.TempDir()
	room, err := vfs.OS{}.Space(dir)
	if err != nil {
		t.Fatal(err)
	}
	mistyped := filepath.Join(dir, "dsk5", "holdfast")
	drives := []node.Status{{Path: "/elsewhere", FileSystem: room.Device + 1}, {Path: filepath.Join(dir, "disk1"), FileSystem: room.Device}}
	p, err := describeLocation(mistyped, drives, false)
	if err != nil || p.Total != room.Total || !strings.HasPrefix(mistyped, p.Mount) {
		t.Fatalf("%+v, %v", p, err)
	}
	if all := strings.Join(p.Doubts, "\n"); !strings.Contains(all, "same file system as "+drives[1].Path) || strings.Contains(all, "/elsewhere") {
		t.Errorf("warnings: %q", p.Doubts)
	}
	if p, err := describeLocation(drives[1].Path, drives, false); err != nil || len(p.Doubts) > 0 {
		t.Errorf("a drive that is in use: %+v, %v", p, err)
	}
	if p, err := describeLocation(filepath.Join(dir, "disk5"), drives, true); err != nil || len(p.Doubts) > 0 {
		t.Errorf("with oneDisk: %+v, %v", p, err)
	}
	if p, err := describeLocation(mistyped, drives, true); err != nil || len(p.Doubts) != 1 || !strings.Contains(p.Doubts[0], "would be created") {
		t.Errorf("mistyped path with oneDisk: %+v, %v", p, err)
	}
	if p, err := describeLocation("/no-such-directory/drive", nil, false); err != nil || p.Mount != "/" || len(p.Doubts) != 1 || !strings.Contains(p.Doubts[0], "system disk") {
		t.Errorf("on the system disk: %+v, %v", p, err)
	}
}

func TestDescribeMount(t *testing.T) {
	mounts := "25 1 8:2 / / rw,relatime shared:1 - ext4 /dev/sda2 rw\n30 25 8:17 / /mnt/my\\040disk rw - xfs /dev/sdb1 rw,attr2\n31 25 0:9 / /proc rw - proc proc rw\n"
	for point, want := range map[string]string{"/": "ext4 on /dev/sda2", "/mnt/my disk": "xfs on /dev/sdb1", "/mnt": ""} {
		if got := describeMount(mounts, point); got != want {
			t.Errorf("%s: %q, want %q", point, got, want)
		}
	}
}
