package sysinfo

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CheckWritable returns an error unless this process can create files in dir. If dir does not
// exist, it checks that the process can create dir.
func CheckWritable(dir string) error {
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
}
