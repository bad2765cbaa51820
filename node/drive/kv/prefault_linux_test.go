package kv

import (
	"os"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2/z"
	"golang.org/x/sys/unix"
)

// Writing beyond the end of a file raises SIGBUS, like writing to a failed file system.
func TestMappingUnwritableTableReturnsError(t *testing.T) {
	t.Parallel()
	if _, _, errno := unix.Syscall(unix.SYS_MADVISE, 0, 0, unix.MADV_POPULATE_WRITE); errno != 0 {
		t.Skip("requires Linux 5.14")
	}
	f, err := os.Create(table.NewFilename(1, t.TempDir()))
	must(t, err)
	defer f.Close()
	if _, err := z.Mmap(f, true, 1<<20); err == nil {
		t.Error("the table was mapped")
	}
}

// Badger abandons the mapping of a table that it cannot sync.
func TestCloseReleasesAbandonedMappings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := openDB(t, dir)
	if f, err := z.OpenMmapFile(table.NewFilename(9, dir), os.O_CREATE|os.O_RDWR, 100); f == nil {
		t.Fatal(err)
	}
	d.fail(unix.EIO)
	must(t, d.Close())
	if maps, err := os.ReadFile("/proc/self/maps"); err != nil || strings.Contains(string(maps), dir) {
		t.Errorf("a file is still mapped: %v", err)
	}
}
