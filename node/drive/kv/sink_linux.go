package kv

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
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
	from, to, err := findMapping(logPath)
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
// evicts them. Linux supports this since version 5.14.
func populatePages(mapping []byte) { _ = unix.Madvise(mapping, unix.MADV_POPULATE_READ) }

// findMapping returns the address range at which Badger has mapped a file, or zeros if the file is
// not mapped. It considers only shared mappings, because the private mappings belong to this
// package.
func findMapping(path string) (start, end uintptr, err error) {
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return 0, 0, fmt.Errorf("kv: %w", err)
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return 0, 0, fmt.Errorf("kv: %w", err)
	}
	f, err := os.Open("/proc/self/maps")
	if err != nil {
		return 0, 0, fmt.Errorf("kv: %w", err)
	}
	defer f.Close()
	suffix := " " + strings.ReplaceAll(filepath.Join(dir, filepath.Base(path)), "\n", `\012`)
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if !strings.HasSuffix(lines.Text(), suffix) {
			continue
		}
		var access string
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s", &start, &end, &access); err != nil {
			return 0, 0, fmt.Errorf("kv: parse /proc/self/maps: %w", err)
		}
		if strings.HasSuffix(access, "s") {
			return start, end, nil
		}
	}
	return 0, 0, nil
}
