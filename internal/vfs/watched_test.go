package vfs

import (
	"testing"
	"testing/synctest"
	"time"
)

// blockingFS is a file system whose SyncDir blocks until it receives from unblock.
type blockingFS struct {
	FS
	unblock chan struct{}
}

func (f blockingFS) SyncDir(string) error {
	<-f.unblock
	return nil
}

// The age must be correct while other calls start and finish, and with more calls than slots.
func TestOldestCallAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := blockingFS{NewMem(), make(chan struct{})}
		w := Watch(s)
		want := func(oldest time.Duration) {
			t.Helper()
			synctest.Wait()
			if got := w.OldestCallAge(); got != oldest {
				t.Errorf("oldest call age is %v, want %v", got, oldest)
			}
		}
		want(0)
		for range 2 * maxWatchedCalls {
			go w.SyncDir("/")
		}
		want(0)
		time.Sleep(time.Hour)
		must(t, w.MkdirAll("/a", 0o700))
		must(t, w.Rename("/a", "/b"))
		want(time.Hour)
		for range 2 * maxWatchedCalls {
			s.unblock <- struct{}{}
		}
		want(0)
		go w.SyncDir("/")
		time.Sleep(time.Second)
		want(time.Second)
		s.unblock <- struct{}{}
	})
}
