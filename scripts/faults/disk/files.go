package disk

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"holdfast/internal/vfs"
)

// The functions in this file inspect the files of a running server, so they skip files that
// disappear or cannot be read.

// Files returns the regular files under dir, in lexical order.
func Files(dir string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

// Sectors returns the byte offsets on the device of the sectors that hold a file's data.
func Sectors(path string) (offsets []int64) {
	const fibmap = 1 // FIBMAP in the kernel's fs.h
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	for n := int32(0); err == nil && int64(n)*SectorBytes < info.Size(); n++ {
		block := n
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fibmap, uintptr(unsafe.Pointer(&block))); errno == 0 && block > 0 {
			offsets = append(offsets, int64(block)*SectorBytes)
		}
	}
	return offsets
}

// Evict removes the files under dir from the page cache, except for dirty and mapped pages.
func Evict(dir string) {
	for _, path := range Files(dir) {
		_ = vfs.DropCache(path)
	}
}

// EvictMappings reclaims the pages that a process has mapped from files under dir, as memory
// pressure would.
func EvictMappings(pid int, dir string) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return
	}
	defer unix.Close(process)
	maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	for line := range strings.Lines(string(maps)) {
		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err == nil && strings.Contains(line, dir) {
			pages := unix.RemoteIovec{Base: start, Len: int(end - start)}
			_, _, _ = unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(process), uintptr(unsafe.Pointer(&pages)), 1, unix.MADV_PAGEOUT, 0, 0)
		}
	}
}
