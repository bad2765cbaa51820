//go:build !linux

package kv

func releasePages([]byte) {}

func populatePages([]byte) bool { return true }

func unmapAll(string) {}
