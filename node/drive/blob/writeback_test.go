package blob

import (
	"testing"
	"testing/synctest"

	"holdfast/internal/vfs"
	"holdfast/node"
)

func TestSyncDoesNotWaitForHungSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFaulty(vfs.OS{}, nil)
		s, err := Open(Config{FS: disk, Dir: t.TempDir(), Rotational: true})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		w, err := s.Create(node.Spec{K: 1, BlockLen: 100, Length: 100})
		if err != nil {
			t.Fatal(err)
		}
		block := node.AllocBlock(100)
		if err := w.WriteBlock(block, node.Checksum(block)); err != nil {
			t.Fatal(err)
		}
		s.writeback.syncBytes.TryAcquire(maxSyncBytes)
		if err := w.Commit(); err != nil || disk.Count(vfs.OpSync) != 1 {
			t.Errorf("Commit returned %v after %d syncs", err, disk.Count(vfs.OpSync))
		}
	})
}
