package drive

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
)

func TestFormatIgnoresEntriesOfEmptyShare(t *testing.T) {
	dir := vfstest.MemoryDir(t)
	for _, name := range []string{"@eaDir", "@Recently-Snapshot", "#recycle", ".snapshot", ".zfs", ".DS_Store", ".gitkeep", ".Trash-1000"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	d := &Drive{cfg: Config{FS: vfs.OS{}, Path: dir, Cluster: id.Cluster{1}}}
	if _, err := d.format(); err != nil {
		t.Error(err)
	}
	for _, name := range []string{".minio.sys", ".git", "@home", "photos", "shards"} {
		if IsAllowedBeforeFormat(name) {
			t.Errorf("a directory that contains %s counts as empty", name)
		}
	}
}

func TestFormatRejectsParentOfTakenOverDrive(t *testing.T) {
	dir := vfstest.MemoryDir(t)
	if err := vfs.ReplaceFile(vfs.OS{}, filepath.Join(dir, NodeDirName), identityName, nil); err != nil {
		t.Fatal(err)
	}
	d := &Drive{cfg: Config{FS: vfs.OS{}, Path: dir, Cluster: id.Cluster{1}}}
	if _, err := d.format(); err == nil {
		t.Error("the directory was formatted")
	}
}

func TestFileSystemWithoutSizeIsNotFull(t *testing.T) {
	fsys := vfs.NewFaulty(vfs.OS{}, nil)
	fsys.SetFaults(func(vfs.Call) vfs.Fault { return vfs.Fault{Space: &vfs.Space{}} })
	err := CheckSpace(Config{FS: fsys, Path: t.TempDir()})
	if err == nil || kind.Is(err, kind.Full) || !strings.Contains(err.Error(), "cannot determine the file system size") {
		t.Errorf("got %v, want an error about the missing size", err)
	}
}
