package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"holdfast/internal/keyfile"
)

// clusterFileName is the name of a file in the certificate directory, outside the drives. Its first
// line is the cluster ID. The other lines list the mount points that the --data directories had at
// the last start. The root file system is not listed.
//
// The server uses the file to distinguish a new drive from an unmounted one, because both appear as
// an empty directory. Data written to the mount point of an unmounted disk would be hidden once the
// disk is mounted.
const clusterFileName = "cluster"

// clusterFile holds the parsed cluster file. If the file does not exist, only the path field is
// set.
type clusterFile struct {
	path, cluster string
	mounts        []string
}

func readClusterFile(cfg *config) clusterFile {
	b := clusterFile{path: filepath.Join(cfg.certsDir(), clusterFileName)}
	text, err := os.ReadFile(b.path)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			b.cluster = "(unknown ID)" // a cluster existed, so a node with empty drives must not form a new one
			cfg.Logger.Warn("cannot check for unmounted drives", "error", err)
		}
		return b
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	b.cluster, b.mounts = lines[0], lines[1:]
	return b
}

// writeClusterFile updates the cluster file. It logs errors instead of returning them.
func (s *storage) writeClusterFile() {
	before := readClusterFile(s.cfg)
	lines := []string{s.cluster.String()}
	for _, path := range s.cfg.driveDirs() {
		m := before.previousMount(path)
		if m == "" && !slices.Contains(s.latePaths, path) {
			m = mountPoint(path)
		}
		if m != "" && !slices.Contains(lines, m) {
			lines = append(lines, m)
		}
	}
	err := os.MkdirAll(filepath.Dir(before.path), 0o700)
	if err == nil {
		err = keyfile.Replace(before.path, []byte(strings.Join(lines, "\n")+"\n"), keyfile.Public)
	}
	if err != nil {
		s.cfg.Logger.Warn("cannot write to --certs-dir; unmounted drives will not be detected at the next start", "error", err)
	}
}

// previousMount returns the mount point that contained path at the last start, or "" if it is
// unknown.
func (f clusterFile) previousMount(path string) string {
	for p := filepath.Clean(path); ; p = filepath.Dir(p) {
		if slices.Contains(f.mounts, p) {
			return p
		}
		if p == filepath.Dir(p) {
			return ""
		}
	}
}

// mountPoint returns the mount point that contains path, or "" for the root file system.
func mountPoint(path string) string {
	for p := filepath.Clean(path); p != filepath.Dir(p); p = filepath.Dir(p) {
		if isMountPoint(p) {
			return p
		}
	}
	return ""
}

// isMountPoint reports whether path is the root of a file system.
func isMountPoint(path string) bool {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return false
	}
	here, errHere := os.Stat(path)
	above, errAbove := os.Stat(filepath.Dir(path))
	if errHere != nil || errAbove != nil {
		return false
	}
	a, ok := here.Sys().(*syscall.Stat_t)
	b, okAbove := above.Sys().(*syscall.Stat_t)
	return ok && okAbove && a.Dev != b.Dev
}
