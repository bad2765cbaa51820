package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A new file system is owned by root, while the server runs as another user. The error must list
// every such directory with a command that fixes it. If there are other drives, the server must
// start with them.
func TestRootOwnedDirectoryErrorSuggestsFix(t *testing.T) {
	dir := t.TempDir()
	for _, d := range []string{filepath.Dir(dir), dir} { // t.TempDir creates private directories
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	made, missing := filepath.Join(dir, "disk1"), filepath.Join(dir, "disk2", "holdfast")
	for _, d := range []string{made, filepath.Dir(missing)} {
		if err := os.Mkdir(d, 0o555); err != nil {
			t.Fatal(err)
		}
	}
	cfg := config{Config: Config{Data: []string{made, missing}, CertsDir: dir}}
	runUnprivileged(t, func() {
		dirs := inspectDrives(&cfg)
		_, err := planDrives(dirs, false)
		if err == nil {
			t.Error("read-only directories were accepted")
			return
		}
		for _, want := range []string{"permission denied", "runs as user ", "chown -R ", made, "install -d -o ", missing} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q is not in: %v", want, err)
			}
		}
		p, err := planDrives(append(dirs, dirState{path: "old", cluster: [16]byte{1}, drive: [16]byte{1}}), false)
		if err != nil || len(p.open) != 1 || len(p.skipped) != 2 {
			t.Errorf("the existing drive is not opened: %+v, %v", p, err)
		}
	})
}

func TestPermissionHelpMentionsProtectHome(t *testing.T) {
	t.Setenv("INVOCATION_ID", "")
	if help := permissionHelp("/home/ann/disk1"); strings.Contains(help, "systemd") {
		t.Error(help)
	}
	t.Setenv("INVOCATION_ID", "abc")
	if help := permissionHelp("/home/ann/disk1"); !strings.Contains(help, "below /home: use another directory") {
		t.Error(help)
	}
}
