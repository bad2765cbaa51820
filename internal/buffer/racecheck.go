//go:build race

package buffer

import (
	"runtime"
	"unsafe"
)

// The race detector instruments only Go code. Callers of assembly code (AES-GCM, Reed-Solomon and
// checksums) report its memory accesses with these functions, so that race tests notice when it
// uses a buffer that the caller no longer owns.

// RaceRead reports a read of b to the race detector.
func RaceRead(b []byte) {
	if len(b) > 0 {
		runtime.RaceReadRange(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	}
}

// RaceWrite reports a write to b to the race detector.
func RaceWrite(b []byte) {
	if len(b) > 0 {
		runtime.RaceWriteRange(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	}
}
