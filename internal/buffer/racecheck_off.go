//go:build !race

package buffer

// RaceRead is a no-op without the race detector.
func RaceRead([]byte) {}

// RaceWrite is a no-op without the race detector.
func RaceWrite([]byte) {}
