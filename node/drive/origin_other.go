//go:build !linux

package drive

// identifyFile returns the zero value, because copies are recognized only on Linux.
func identifyFile(string) fileIdentity { return fileIdentity{} }
