package sysinfo

import (
	"fmt"
	"os"
	"syscall"
	"unsafe"
)

// btrfsUUID returns the UUID of the Btrfs file system that holds f, or "" if it is unknown. It
// needs neither privileges nor device files.
func btrfsUUID(f *os.File) string {
	const fsInfo = 0x8400941f // BTRFS_IOC_FS_INFO
	var info [1024]byte       // struct btrfs_ioctl_fs_info_args
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), fsInfo, uintptr(unsafe.Pointer(&info))); errno != 0 {
		return ""
	}
	id := info[16:32]
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
