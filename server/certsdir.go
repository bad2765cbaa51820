package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// certsDir returns the directory for generated certificates and other state that is kept outside
// the drives.
//
// Without --certs-dir, the directory is next to the first drive, as in release 0.1.0. If that
// location is not writable, the user's state directory is used instead; an unprivileged user may
// own the drives but not their parent directory. If an earlier start has used either location, that
// location takes precedence.
func (c *Config) certsDir() string {
	switch {
	case c.CertsDir != "":
		return c.CertsDir
	case len(c.Data) == 0:
		return "holdfast-certs"
	}
	first := filepath.Clean(c.Data[0])
	beside := filepath.Join(filepath.Dir(first), "certs")
	state := stateDir()
	if state == "" {
		return beside
	}
	own := filepath.Join(state, "holdfast", strings.ReplaceAll(strings.Trim(first, "/"), "/", "-"), "certs") // one user may run several servers
	if !hasCertificates(beside) && (hasCertificates(own) || !canWrite(beside)) {
		return own
	}
	return beside
}

// stateDir returns the user's XDG state directory, or "" if it cannot be determined.
func stateDir() string {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir
	}
	home, err := os.UserHomeDir()
	if err != nil || !filepath.IsAbs(home) {
		return ""
	}
	return filepath.Join(home, ".local", "state")
}

// hasCertificates reports whether dir contains certificates or a cluster file from an earlier
// start. It also returns true if dir is unreadable, because dir may then hold this cluster's files.
func hasCertificates(dir string) bool {
	return slices.ContainsFunc([]string{"ca.pem", "public.crt", clusterFileName}, func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil || errors.Is(err, fs.ErrPermission)
	})
}

// canWrite reports whether this process can create files in dir, or create dir if it does not
// exist.
func canWrite(dir string) bool { return checkWritable(dir) == nil }

func checkWritable(dir string) error {
	for !pathExists(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
}
