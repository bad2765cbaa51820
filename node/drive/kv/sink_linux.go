package kv

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"holdfast/internal/vfs"
)

// sinkBytes is the size of the memory region to which writes to a memtable log are redirected.
const sinkBytes = 1 << 20

// redirectToMemory discards everything that Badger writes to a memtable log. It does so by mapping
// one small memory region repeatedly over the log's address range. The memtable log is never read,
// because the shard log and the Raft log hold the same data.
//
// The purpose is to avoid page faults on a hung disk. The Go runtime cannot preempt a thread in a
// page fault, so the next garbage collection would stall the whole process.
func redirectToMemory(from, to uintptr) error {
	var fd int
	err := vfs.RetryOpen(func() (err error) {
		fd, err = unix.MemfdCreate("holdfast-sink", unix.MFD_CLOEXEC)
		return err
	})
	if err != nil {
		return fmt.Errorf("kv: create memory sink for memtable log: %w", err)
	}
	defer unix.Close(fd) // the mappings outlive the descriptor
	if err := unix.Ftruncate(fd, sinkBytes); err != nil {
		return fmt.Errorf("kv: resize memory sink for memtable log: %w", err)
	}
	for at := from; at < to; at += sinkBytes {
		// Badger's MmapFile later unmaps the entire range with a single call.
		_, err := unix.MmapPtr(fd, 0, *(*unsafe.Pointer)(unsafe.Pointer(&at)), min(sinkBytes, to-at),
			unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_FIXED)
		if err != nil {
			return fmt.Errorf("kv: remap memtable log to memory: %w", err)
		}
	}
	return nil
}

// releasePages removes the pages of a mapped table from the process's resident set, leaving them in
// the page cache. Without this, the reported memory use would include everything that the process
// ever wrote.
func releasePages(mapping []byte) { _ = unix.Madvise(mapping, unix.MADV_DONTNEED) }

// populatePages adds the pages of a mapped table to the resident set, where only memory pressure
// evicts them. It returns false if a page cannot be read, and does nothing before Linux 5.14.
func populatePages(mapping []byte) bool {
	return !errors.Is(unix.Madvise(mapping, unix.MADV_POPULATE_READ), unix.EFAULT)
}

// unmapAll removes Badger's remaining mappings of the files in dir, which must be absolute and free
// of symbolic links. It skips private mappings, which belong to this package, and deleted files,
// which may belong to an earlier database at the same path.
func unmapAll(dir string) {
	maps, _ := os.ReadFile("/proc/self/maps") // on failure, the mappings last until the process exits
	prefix := " " + strings.ReplaceAll(dir, "\n", `\012`) + "/"
	for line := range strings.Lines(string(maps)) {
		if !strings.Contains(line, prefix) || strings.HasSuffix(line, " (deleted)\n") {
			continue
		}
		var start, end uintptr
		var access string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &start, &end, &access); err == nil && access == "rw-s" {
			unmapRange(start, end)
		}
	}
}

func unmapRange(start, end uintptr) { _, _, _ = unix.Syscall(unix.SYS_MUNMAP, start, end-start, 0) }
