//go:build race

package buffer

import (
	"runtime"
	"unsafe"
)

// The race detector instruments only Go code. It does not see the memory accesses of assembly code,
// such as AES-GCM, Reed-Solomon and checksums. Callers of such code report the accesses with the
// functions in this file. Race tests can then detect the use of a buffer that the caller no longer
// owns.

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
