package drive

import (
	"time"

	"golang.org/x/sys/unix"
)

// identifyFile returns the identity of a file, or the zero value if it is unknown.
func identifyFile(path string) (f fileIdentity) {
	var basic unix.Stat_t
	if unix.Stat(path, &basic) == nil {
		f.Inode, f.Changed = basic.Ino, basic.Ctim.Nano()
	}
	var extended unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &extended) == nil && extended.Mask&unix.STATX_BTIME != 0 {
		f.Born = time.Unix(extended.Btime.Sec, int64(extended.Btime.Nsec)).UnixNano()
	}
	return f
}
