package blob

import (
	"errors"
	"os"
	"testing"

	"holdfast/internal/vfs"
	"holdfast/node"
)

func TestCommitClosesFile(t *testing.T) {
	s := openStore(t, vfs.OS{}, t.TempDir())
	spec := testSpec(1, 65536, 100)
	w, err := s.Create(spec)
	if err != nil {
		t.Fatal(err)
	}
	block := node.AllocBlock(spec.BlockSize(0))
	if err := w.WriteBlock(block, node.Checksum(block)); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(); err != nil {
		t.Fatal(err)
	}
	if err := w.file.file.Close(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("Close after Commit returned %v, want %v", err, os.ErrClosed)
	}
}
