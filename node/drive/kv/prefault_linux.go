package kv

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	_ "unsafe" // for go:linkname

	"golang.org/x/sys/unix"
)

// Badger writes tables and memtable logs through mappings, on its own goroutines. If the file system
// has failed, the page fault raises SIGBUS, which no caller can recover from. Badger offers no
// callback between mapping a file and writing to it, so this file wraps the function behind
// unix.Mmap. The wrapper redirects a log to memory. For a table, it makes the pages writable with a
// system call, which returns an error in place of the signal.

type mmapFunc = func(addr, length uintptr, prot, flags, fd int, offset int64) (uintptr, error)

// unixMapper declares the first fields of a private variable in package unix.
//
//go:linkname unixMapper golang.org/x/sys/unix.mapper
var unixMapper *struct {
	_    sync.Mutex
	_    map[*byte][]byte
	mmap mmapFunc
}

var _ = wrapMmap() // during initialization, when no other goroutine can be mapping a file

func wrapMmap() bool {
	mmap := unixMapper.mmap
	unixMapper.mmap = func(hint, length uintptr, prot, flags, fd int, offset int64) (uintptr, error) {
		addr, err := mmap(hint, length, prot, flags, fd, offset)
		if err != nil || flags != unix.MAP_SHARED || prot&unix.PROT_WRITE == 0 {
			return addr, err
		}
		if err := prefault(fd, addr, length); err != nil {
			unmapRange(addr, addr+length)
			return 0, err
		}
		return addr, nil
	}
	return true
}

// prefault makes the pages writable that Badger is about to write, if fd is one of its new files.
func prefault(fd int, addr, length uintptr) error {
	path, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd)) // without /proc, no file qualifies
	var tail [4]byte
	tailOffset := int64(length) - int64(len(tail))
	switch filepath.Ext(path) {
	case ".sst":
	case ".mem":
		return redirectToMemory(addr, addr+length)
	default:
		return nil
	}
	if _, err := unix.Pread(fd, tail[:], tailOffset); err != nil || tail != [4]byte{} {
		return err // a complete table never ends with zeros
	}
	_, _, errno := unix.Syscall(unix.SYS_MADVISE, addr, length, unix.MADV_POPULATE_WRITE)
	if !errors.Is(errno, unix.EFAULT) { // only EFAULT stands for SIGBUS; Linux before 5.14 returns EINVAL
		return nil
	}
	_, cause := unix.Pwrite(fd, tail[:], tailOffset) // distinguishes a full disk from a failed one
	return cmp.Or(cause, error(unix.EIO))
}
