package reopen

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/drive"
)

func TestFirstOpenIsRetriedUnlessErrorIsPermanent(t *testing.T) {
	for _, row := range []struct {
		err   error
		retry bool
	}{{syscall.EMFILE, true}, {syscall.EIO, true}, {errors.Join(drive.ErrLocked, syscall.EAGAIN), false}} {
		synctest.Test(t, func(t *testing.T) {
			s := newTestNode(t)
			s.start()
			tries := 0
			s.opener.OpenInBackground(drive.Config{Path: t.TempDir()}, func(context.Context, error) (*drive.Drive, error) {
				tries++
				return nil, row.err
			})
			time.Sleep(time.Minute)
			s.opener.Stop()
			if tries > 1 != row.retry || tries > 20 {
				t.Errorf("%v: %d attempts in a minute; want retries with backoff: %t", row.err, tries, row.retry)
			}
		})
	}
}

func TestReopenBacksOffWhileDriveKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestNode(t)
		s.start()
		d := s.current
		outage := func() time.Duration {
			start := time.Now()
			d.Fail(syscall.EMFILE)
			d = s.waitServed()
			return time.Since(start)
		}
		first, last := outage(), time.Duration(0)
		for range 8 {
			last = outage()
		}
		if last < 24*time.Second || last > 35*time.Second {
			t.Errorf("the ninth outage in a row lasted %s, want about 30s, less up to a fifth for jitter", last)
		}
		time.Sleep(5 * time.Minute)
		if got := outage(); got > first+time.Second {
			t.Errorf("an outage after a stable period lasted %s, want about %s", got, first)
		}
	})
}
