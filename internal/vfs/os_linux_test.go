package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

// virtiofs reports a preferred transfer size of 1 MiB, but counts blocks of 4 KiB.
func TestSpaceUsesFragmentSize(t *testing.T) {
	for name, s := range map[string]unix.Statfs_t{
		"large transfers": {Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bfree: 600, Bavail: 500},
		"no block size":   {Bsize: 4096, Blocks: 1000, Bfree: 600, Bavail: 500},
	} {
		if got, want := spaceFromStatfs(&s), (Space{Total: 4096 * 1000, Free: 4096 * 500}); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}
