//go:build !linux

package sysinfo

import "os"

func btrfsUUID(*os.File) string { return "" }
