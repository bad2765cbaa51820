package keyfile_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"holdfast/internal/keyfile"
	"holdfast/internal/testsupport/slowtest"
)

func createWithMode(t *testing.T, dir string, mode fs.FileMode) string {
	t.Helper()
	path := filepath.Join(dir, mode.String())
	if err := keyfile.Create(path, []byte("x"), mode); err != nil {
		t.Fatal(err)
	}
	return path
}

func checkAccepted(t *testing.T, path string, want bool) {
	t.Helper()
	if _, err := keyfile.Read(path); want && err != nil || !want && !errors.Is(err, keyfile.ErrInsecureMode) {
		t.Errorf("%s: got %v, want accepted = %t", path, err, want)
	}
}

func TestReadAcceptsContainerSecrets(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the mount namespace ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		slowtest.Unavailable(t, "mounting requires root: %v", err)
	}
	dir := t.TempDir()
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		slowtest.Unavailable(t, "cannot isolate mounts: %v", err)
	}
	for _, target := range []string{dir, "/run"} {
		if err := unix.Mount("tmpfs", target, "tmpfs", 0, ""); err != nil {
			slowtest.Unavailable(t, "cannot mount: %v", err)
		}
		defer func() { _ = unix.Unmount(target, unix.MNT_DETACH) }()
	}
	readable, writable := createWithMode(t, dir, 0o444), createWithMode(t, dir, 0o644)
	checkAccepted(t, readable, false)
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	checkAccepted(t, readable, true)
	checkAccepted(t, writable, false) // systemd's ProtectSystem mounts /etc read-only

	if err := os.Mkdir("/run/secrets", 0o755); err != nil {
		t.Fatal(err)
	}
	for mode, want := range map[fs.FileMode]bool{0o444: true, 0o644: true, 0o664: true, 0o666: false} {
		checkAccepted(t, createWithMode(t, "/run/secrets", mode), want)
	}
}

func TestReadAcceptsFilesChangedByFSGroup(t *testing.T) {
	dir := t.TempDir()
	shared, public := createWithMode(t, dir, 0o660), createWithMode(t, dir, 0o664)
	checkAccepted(t, shared, false)
	if err := os.Chmod(dir, 0o770|fs.ModeSetgid); err != nil {
		t.Fatal(err)
	}
	checkAccepted(t, shared, true)
	checkAccepted(t, public, false)
}
