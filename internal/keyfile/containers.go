package keyfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// containerSecretsDir is the directory in which Docker and Podman mount secrets.
const containerSecretsDir = "/run/secrets/"

// isModeSetByPlatform reports whether the mode of f was set by a container platform. Users cannot
// change such a mode, because chmod either fails or is reverted by the platform.
func isModeSetByPlatform(f *os.File, info fs.FileInfo) bool {
	perm := info.Mode().Perm()
	switch {
	case strings.HasPrefix(filepath.Clean(f.Name()), containerSecretsDir):
		return perm&0o002 == 0 // Docker Compose keeps the mode that the file has on the host
	case perm&0o222 == 0 && isOnReadOnlyMount(f):
		// A read-only mount alone is not enough, because systemd mounts all of /etc that way.
		return true
	}
	return perm&0o007 == 0 && isInFSGroupVolume(f.Name(), info)
}

func isOnReadOnlyMount(f *os.File) bool {
	const readOnly = 1 // ST_RDONLY on Linux, MNT_RDONLY on macOS
	var s unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &s) == nil && s.Flags&readOnly != 0
}

// isInFSGroupVolume reports whether a file is in a volume that Kubernetes has changed for a pod's
// fsGroup. Kubernetes assigns all files to that group, makes them group-writable, sets the setgid
// bit on directories, and adds the process to the group.
func isInFSGroupVolume(path string, info fs.FileInfo) bool {
	dir, err := os.Stat(filepath.Dir(path))
	stat, ok := info.Sys().(*syscall.Stat_t)
	if err != nil || !ok || dir.Mode()&fs.ModeSetgid == 0 {
		return false
	}
	groups, _ := os.Getgroups() // on error, only the primary group counts
	return slices.Contains(append(groups, os.Getegid()), int(stat.Gid))
}
