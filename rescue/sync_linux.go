package rescue

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncFileSystem syncs the file system that contains dir. This is much faster than syncing many
// small files individually.
func syncFileSystem(dir *os.File) error { return unix.Syncfs(int(dir.Fd())) }
