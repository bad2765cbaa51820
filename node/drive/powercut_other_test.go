//go:build !linux

package drive

// runPowerCutWriter does nothing, because power cuts can only be simulated on Linux.
func runPowerCutWriter(string) {}
