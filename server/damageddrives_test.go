package server

import (
	"syscall"
	"testing"

	"holdfast/node/drive"
)

func TestDriveCountsAsDamagedUntilItOpens(t *testing.T) {
	s := &storage{cfg: &config{}}
	for _, err := range []error{drive.ErrIndispensable, syscall.EIO, errNotResponding} {
		s.unopened.set("d1", err, retryAdvice(err))
		if got := s.damagedDrives(); len(got) != 1 || got[0].Damaged != drive.ErrIndispensable.Error() {
			t.Errorf("after %q: damaged drives = %v", err, got)
		}
	}
	s.unopened.remove("d1")
	if got := s.damagedDrives(); len(got) > 0 {
		t.Errorf("after the drive opened: damaged drives = %v", got)
	}
}
