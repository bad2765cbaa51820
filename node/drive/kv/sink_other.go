//go:build !linux

package kv

// redirectToMemory is a no-op, because only Linux exposes where a file is mapped.
func redirectToMemory(string) error { return nil }

func releasePages([]byte) {}

func populatePages([]byte) bool { return true }

func unmapAll(string) {}
