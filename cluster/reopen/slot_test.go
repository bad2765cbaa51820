package reopen

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/vfs"
)

// Another drive hangs while it holds the reopen slot. This drive must still be reopened.
func TestHungDriveReleasesReopenSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, corrupt := newCorruptNode(t, vfs.OS{})
		done, err := s.opener.acquireSlot(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		s.opener.MarkSuspect(corrupt, nil)
		time.Sleep(maxSlotHoldTime - time.Second)
		if len(s.served) > 0 {
			t.Error("two drives were reopened concurrently")
		}
		if d := s.waitServed(); d.Failed() != nil {
			t.Errorf("the drive is still offline: %v", d.Failed())
		}
		done()
	})
}
