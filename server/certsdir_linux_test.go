package server

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// nobodyUID is the ID of an unprivileged user.
const nobodyUID = 65534

// runUnprivileged calls f on a thread that has dropped root privileges.
func runUnprivileged(t *testing.T, f func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		f()
		return
	}
	done := make(chan syscall.Errno)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		_, _, failed := syscall.RawSyscall(syscall.SYS_SETRESUID, nobodyUID, nobodyUID, nobodyUID)
		if failed == 0 {
			f()
		}
		done <- failed
	}()
	if failed := <-done; failed != 0 {
		t.Fatal(failed)
	}
}

// In a typical setup, root owns /mnt/disk1 and the server's user owns only /mnt/disk1/holdfast.
func TestUnprivilegedUserStoresCertificatesInHome(t *testing.T) {
	dir := t.TempDir()
	disk, home := filepath.Join(dir, "disk1"), filepath.Join(dir, "home")
	drive := filepath.Join(disk, "holdfast")
	for _, d := range []string{drive, home} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range []string{filepath.Dir(dir), dir} { // t.TempDir creates private directories
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(disk, 0o555); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(disk, 0o755) })
	t.Setenv("HOME", home)
	t.Setenv("XDG_STATE_HOME", "")
	cfg := Config{Data: []string{drive, filepath.Join(dir, "disk2")}}
	beside := filepath.Join(disk, "certs")
	atHome := filepath.Join(home, ".local/state/holdfast", strings.ReplaceAll(strings.Trim(drive, "/"), "/", "-"), "certs")

	check := func(what, want string) {
		t.Helper()
		runUnprivileged(t, func() {
			if got := cfg.certsDir(); got != want {
				t.Errorf("%s: %s, want %s", what, got, want)
			}
		})
	}
	check("the parent directory is not writable", atHome)
	if err := os.Chmod(disk, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(beside, 0o755); err != nil {
		t.Fatal(err)
	}
	check("the certs directory is empty", map[bool]string{true: atHome, false: beside}[os.Geteuid() == 0])
	if err := os.WriteFile(filepath.Join(beside, "ca.pem"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	check("release 0.1.0 left certificates there", beside)
	if err := os.Remove(filepath.Join(beside, "ca.pem")); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(atHome, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(atHome, clusterFileName), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if got := cfg.certsDir(); got != atHome { // as root, which can write anywhere
		t.Errorf("after a start as a plain user: %s, want %s", got, atHome)
	}
}

func TestReadOnlyCertsDirSuppliesCertificate(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "public.crt"), nil, 0o644), os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o555)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(dir, 0o755) })
	cfg := Config{CertsDir: dir}
	runUnprivileged(t, cfg.useReadOnlyCertificate)
	if cfg.TLSCert != filepath.Join(dir, "public.crt") || cfg.TLSKey != filepath.Join(dir, "private.key") || cfg.CertsDir != "" {
		t.Errorf("certificate %q, key %q, directory %q", cfg.TLSCert, cfg.TLSKey, cfg.CertsDir)
	}
}
