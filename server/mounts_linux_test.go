package server_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

// Data written under the mount point of an unmounted disk would be hidden once the disk is mounted.
func TestUnmountedDiskIsNotFormatted(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 2})
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	disk, file := filepath.Join(f.Dir, "disk"), filepath.Join(f.Config.CertsDir, server.ClusterFile)
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	// pretend that it was mounted at the last start
	if err := os.WriteFile(file, []byte(string(before)+disk+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(disk, 0o700); err != nil {
		t.Fatal(err)
	}
	f.Config.Data[3] = filepath.Join(disk, "holdfast", "drive")
	r := f.Start(t)
	if r.Drives != 3 {
		t.Errorf("it runs with %d drives", r.Drives)
	}
	if _, err := os.Stat(filepath.Join(disk, "holdfast")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a drive was created on the underlying file system: %v", err)
	}
	if after, err := os.ReadFile(file); err != nil || !strings.Contains(string(after), disk+"\n") {
		t.Errorf("the mount point was dropped from the cluster file: %q, %v", after, err)
	}
	// Simulate mounting the disk while the server is running. The drive must come online without a
	// restart.
	if err := os.Mkdir(filepath.Join(disk, "holdfast"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(f.Dir, "drive4"), f.Config.Data[3]); err != nil {
		t.Fatal(err)
	}
	r.WaitFullRedundancy(t)
	if _, text := r.Fetch(t, "https://"+r.Address+"/-/metrics"); strings.Contains(text, `drive=""`) {
		t.Error("the drive still counts as missing")
	}
}

func TestMountPoint(t *testing.T) {
	for path, want := range map[string]string{"/proc": "/proc", "/proc/self/fd": "/proc", "/": "", "/proc/none/below": "/proc"} {
		if got := server.MountPoint(path); got != want {
			t.Errorf("%s is on %q, want %q", path, got, want)
		}
	}
}
