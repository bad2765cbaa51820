package object

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/nodetest"
)

// TestHungDriveDuringRepairDoesNotBlockScrub gives many objects a corrupt shard on a hung drive,
// where calls cannot be canceled. The scrub must wait for the drive only once.
func TestHungDriveDuringRepairDoesNotBlockScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		for _, key := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
			s.put(key, s.randomBytes(100_000), nil)
		}
		s.corruptBlock(0, 0)
		s.corruptBlock(1, 0)
		release := s.drives[0].(*nodetest.Drive).Hang(nodetest.Commit)
		var x VerifyStats
		done := make(chan struct{})
		go func() {
			defer close(done)
			for g := range s.meta.Groups() {
				a, _ := s.VerifyObjects(t.Context(), g+1, io.Discard, func(float64) {})
				x.Read, x.Unreadable, x.Damaged = x.Read+a.Read, x.Unreadable+a.Unreadable, x.Damaged+a.Damaged
			}
		}()
		select {
		case <-done:
			if x != (VerifyStats{Unreadable: 8}) {
				t.Errorf("found %+v, want all unread", x)
			}
		case <-time.After(time.Hour):
			t.Error("the scrub still waits after an hour")
		}
		release()
		<-done
	})
}
