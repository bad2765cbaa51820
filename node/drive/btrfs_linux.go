package drive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"holdfast/internal/vfs"
)

// Ioctl requests and constants from linux/btrfs.h. None of the requests requires privileges.
const (
	btrfsInoLookup = 0xd0009412
	btrfsFSInfo    = 0x8400941f
	btrfsStartSync = 0x80089418
	btrfsWaitSync  = 0x40089416
	// btrfsRootInode is the inode number of the root of every subvolume.
	btrfsRootInode = 256
)

func isBtrfs(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && uint32(st.Type) == unix.BTRFS_SUPER_MAGIC
}

func btrfsIoctl(path string, request uintptr, arg unsafe.Pointer) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), request, uintptr(arg)); errno != 0 {
		return errno
	}
	return nil
}

// startBtrfsCommit starts committing the current Btrfs transaction, if there is one. Btrfs frees
// the space of deleted files only when it commits, which by default happens every 30 seconds.
func startBtrfsCommit(path string) {
	var transaction uint64
	// If this fails, the periodic commit still happens.
	_ = btrfsIoctl(path, btrfsStartSync, unsafe.Pointer(&transaction))
}

// commitBtrfsQuota commits the current Btrfs transaction and waits for it to finish. Until then,
// deleted files still count against the quota. It does nothing if quotas are known to be disabled.
//
// Btrfs itself waits for a commit when an allocation exceeds the quota. That is not sufficient,
// because that commit may have started before the files were deleted.
func commitBtrfsQuota(path, qgroup string) {
	if _, err := os.Stat(qgroup); errors.Is(err, os.ErrNotExist) {
		// If sysfs is mounted but the quota group is missing, quotas are disabled.
		if _, err := os.Stat(filepath.Dir(filepath.Dir(qgroup))); err == nil {
			return
		}
	}
	var transaction uint64
	if btrfsIoctl(path, btrfsStartSync, unsafe.Pointer(&transaction)) == nil {
		// A disk failure will be reported by the next write.
		_ = btrfsIoctl(path, btrfsWaitSync, unsafe.Pointer(&transaction))
	}
}

// btrfsQgroup finds the subvolume that contains path, and returns the sysfs directory of its quota
// group. The directory exists only while quotas are enabled.
func btrfsQgroup(path string) (string, error) {
	lookup := struct {
		tree, object uint64
		_            [4080]byte
	}{object: btrfsRootInode}
	var info struct {
		_  [2]uint64
		id [16]byte
		_  [992]byte
	}
	err := errors.Join(btrfsIoctl(path, btrfsInoLookup, unsafe.Pointer(&lookup)),
		btrfsIoctl(path, btrfsFSInfo, unsafe.Pointer(&info)))
	id := info.id
	return fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x/qgroups/0_%d", id[:4], id[4:6], id[6:8], id[8:10], id[10:], lookup.tree), err
}

// limitByQgroup caps the total and free space at the limits of a Btrfs quota group, which statfs
// ignores.
func limitByQgroup(space vfs.Space, qgroup string) (vfs.Space, error) {
	var failed error
	read := func(name string) int64 {
		text, err := os.ReadFile(filepath.Join(qgroup, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENODEV) {
			failed = err
		}
		n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64) // n is 0 if quotas are disabled
		return n
	}
	for _, counter := range []string{"referenced", "exclusive"} {
		if limit := read("max_" + counter); limit > 0 {
			// Read the reserved bytes first, because a concurrent commit moves them into the usage
			// counter.
			used := read("rsv_data") + read("rsv_meta_pertrans") + read("rsv_meta_prealloc")
			used += read(counter)
			space.Total, space.Free = min(space.Total, limit), min(space.Free, max(0, limit-used))
		}
	}
	return space, failed
}
