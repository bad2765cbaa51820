package vfs

import (
	"errors"
	"sync"
	"syscall"
)

// A HandleCache keeps files open that it can open again when they are needed.
type HandleCache interface {
	// CloseIdle closes the files that are not in use. It must not wait for a lock that is held
	// during a file system call.
	CloseIdle()
}

// handleCaches is the set of registered caches. Like the open file limit, it is process-wide.
var handleCaches sync.Map

// RegisterHandleCache makes ReleaseHandles empty c, until UnregisterHandleCache is called.
func RegisterHandleCache(c HandleCache) { handleCaches.Store(c, nil) }

// UnregisterHandleCache reverses RegisterHandleCache.
func UnregisterHandleCache(c HandleCache) { handleCaches.Delete(c) }

// ReleaseHandles reports whether err indicates a lack of file descriptors. If so, it first closes
// the idle files of all drives, so that a retry may succeed.
func ReleaseHandles(err error) bool {
	if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
		return false
	}
	for c := range handleCaches.Range {
		c.(HandleCache).CloseIdle()
	}
	return true
}
