package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/sysinfo"
	"holdfast/node/drive"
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
	first := drive.RootDir(c.Data[0])
	beside := filepath.Join(filepath.Dir(first), "certs")
	state := stateDir()
	if state == "" {
		return beside
	}
	own := filepath.Join(state, "holdfast", strings.ReplaceAll(strings.Trim(first, "/"), "/", "-"), "certs") // one user may run several servers
	if !hasCertificates(beside) && (hasCertificates(own) || sysinfo.CheckWritable(beside) != nil) {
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

// useReadOnlyCertificate serves the operator's certificate from a --certs-dir that is not writable,
// as containers often mount it. The cluster file then goes to the default directory.
func (c *Config) useReadOnlyCertificate() {
	cert := filepath.Join(c.CertsDir, "public.crt")
	// A directory with a cluster file was writable once, and its certificate may need renewal later.
	if c.CertsDir == "" || c.TLSCert != "" || !pathExists(cert) || pathExists(filepath.Join(c.CertsDir, clusterFileName)) {
		return
	}
	if sysinfo.CheckWritable(c.CertsDir) != nil {
		c.TLSCert, c.TLSKey, c.CertsDir = cert, filepath.Join(c.CertsDir, "private.key"), ""
	}
}
