package reopen

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestDriveIsReopenedOnlyAfterTransientError(t *testing.T) {
	for cause, want := range map[error]bool{
		fmt.Errorf("open: %w", syscall.EMFILE):         true,
		fmt.Errorf("mmap: %w", syscall.ENOMEM):         true,
		fmt.Errorf("open: %s", syscall.ENFILE.Error()): true, // Badger and Raft preserve only the error text
		fmt.Errorf("write: %w", syscall.EIO):           false,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestNode(t)
			s.start()
			d := s.current.ID()
			s.current.Fail(cause)
			time.Sleep(10 * time.Second)
			if got := s.Find(d).Failed() == nil; got != want {
				t.Errorf("%v: reopened: %t, want %t", cause, got, want)
			}
		})
	}
}
