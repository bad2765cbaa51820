package kv

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sinkBytes is the size of the memory region to which writes to a memtable log are redirected.
const sinkBytes = 1 << 20

// redirectToMemory discards everything that Badger writes to a memtable log. It does so by mapping
// one small memory region repeatedly over the log's address range. The memtable log is never read,
// because the shard log and the Raft log hold the same data.
//
// The purpose is to avoid page faults on a hung disk. The Go runtime cannot preempt a thread in a
// page fault, so the next garbage collection would stall the whole process.
//
// The log must belong to the newest memtable and be pinned. Otherwise its address range may have
// been reused.
func redirectToMemory(logPath string) error {
	var from, to uintptr
	err := forEachMapping(logPath, func(start, end uintptr) { from, to = start, end })
	if err != nil || from == to {
		return err
	}
	fd, err := unix.MemfdCreate("holdfast-sink", unix.MFD_CLOEXEC)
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

// unmapAll removes Badger's remaining mappings of the files in dir.
func unmapAll(dir string) {
	_ = forEachMapping(dir+"/", unmapRange)
}

func unmapRange(start, end uintptr) { _, _, _ = unix.Syscall(unix.SYS_MUNMAP, start, end-start, 0) }

// forEachMapping calls visit for each address range at which Badger has mapped a file whose path
// starts with prefix. The path must be absolute and free of symbolic links. Only shared mappings
// count, because the private mappings belong to this package. Deleted files are skipped, because
// they may belong to an earlier database at the same path.
func forEachMapping(prefix string, visit func(start, end uintptr)) error {
	f, err := os.Open("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("kv: %w", err)
	}
	defer f.Close()
	prefix = " " + strings.ReplaceAll(prefix, "\n", `\012`)
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if !strings.Contains(lines.Text(), prefix) || strings.HasSuffix(lines.Text(), " (deleted)") {
			continue
		}
		var start, end uintptr
		var access string
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s", &start, &end, &access); err != nil {
			return fmt.Errorf("kv: parse /proc/self/maps: %w", err)
		}
		if strings.HasSuffix(access, "s") {
			visit(start, end)
		}
	}
	return lines.Err()
}
