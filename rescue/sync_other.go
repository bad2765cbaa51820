//go:build !linux

package rescue

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncFileSystem syncs all file systems, because syncfs is available only on Linux.
func syncFileSystem(*os.File) error { return unix.Sync() }
