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
// Without --certs-dir, the directory is next to the first drive, as in release 0.1.0. That location
// may not be writable, because an unprivileged user can own the drives but not their parent
// directory. In that case, the user's state directory is used. If the server has already used one
// of these two locations, it continues to use it.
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

// canWrite reports whether this process can create files in dir. If dir does not exist, it reports
// whether the process can create dir.
func canWrite(dir string) bool { return checkWritable(dir) == nil }

func checkWritable(dir string) error {
	for !pathExists(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
}
