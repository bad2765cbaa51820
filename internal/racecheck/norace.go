//go:build !race

package racecheck

// Reads is a no-op without the race detector.
func Reads([]byte) {}

// Writes is a no-op without the race detector.
func Writes([]byte) {}
