//go:build race

package buffer

import (
	"runtime"
	"unsafe"
)

// markStride is the distance in bytes between the positions that markWritten writes to.
const markStride = 128

// markWritten writes to b at intervals of markStride bytes, so that the race detector reports any
// concurrent use of b.
//
//go:noinline
func markWritten(b []byte) {
	for i := 0; i < len(b); i += markStride {
		b[i] = poisonPage[0]
	}
}

// raceRelease tells the race detector that the caller's use of b happens before the next owner's.
func raceRelease(b []byte) { runtime.RaceReleaseMerge(unsafe.Pointer(unsafe.SliceData(b))) }

// raceAcquire tells the race detector that the caller is the next owner of b.
func raceAcquire(b []byte) { runtime.RaceAcquire(unsafe.Pointer(unsafe.SliceData(b))) }

// raceDisable makes the race detector ignore synchronization until raceEnable is called.
func raceDisable() { runtime.RaceDisable() }
func raceEnable()  { runtime.RaceEnable() }
