package reopen

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/vfs"
	"holdfast/node/drive"
)

func TestOfflineDriveIsReopenedOnceDiskWorks(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENOMEM, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewFaulty(vfs.OS{}, nil)
			s := newTestNodeWithFS(t, fs)
			s.start()
			fs.SetFaults(func(c vfs.Call) (f vfs.Fault) {
				if c.Op == vfs.OpSync {
					f.Err = errno
				}
				return f
			})
			s.current.Fail(fmt.Errorf("sync: %w", errno))
			time.Sleep(20 * time.Second)
			if pending := s.opener.PendingRepairs(); len(s.served) > 0 || len(pending) > 0 {
				t.Errorf("%v: %d reopens during the outage; reported as corrupt: %v", errno, len(s.served), pending)
			}
			fs.SetFaults(nil)
			if d := s.waitServed(); d.Failed() != nil || d.WasRepaired() {
				t.Errorf("%v: failure: %v, metadata set aside: %t", errno, d.Failed(), d.WasRepaired())
			}
		})
	}
}

// The replicas that a forced quorum recovery has abandoned could elect a second leader.
func TestAbandonedDriveIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, attempts := newTestNode(t), 0
		s.reopenErr = func() error { attempts++; return drive.ErrWrongCluster }
		s.start()
		s.current.Fail(syscall.EIO)
		time.Sleep(time.Minute)
		if s.opener.Stop(); attempts != 1 {
			t.Errorf("%d attempts to reopen the drive, want 1", attempts)
		}
	})
}
