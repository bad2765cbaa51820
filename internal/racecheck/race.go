//go:build race

package racecheck

import (
	"runtime"
	"unsafe"
)

// Reads reports a read of b to the race detector.
func Reads(b []byte) {
	if len(b) > 0 {
		runtime.RaceReadRange(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	}
}

// Writes reports a write to b to the race detector.
func Writes(b []byte) {
	if len(b) > 0 {
		runtime.RaceWriteRange(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	}
}
