package replica_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
)

// One disk hangs while its drive is being removed, and another while it is being added. Other
// drives can still be added, removed and stopped, and Stop reports the two hung drives.
func TestHungDriveDoesNotBlockOtherDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(5)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(5, drives)
		var hangs atomic.Bool
		end, hung := make(chan struct{}), make(chan error, 2)
		cfg.Drives[0].Failed = func() error {
			if hangs.Load() {
				<-end
			}
			return nil
		}
		leaving, coming, well := cfg.Drives[0], cfg.Drives[1], cfg.Drives[2]
		h := mustOpen(t, cfg)
		mustPut(t, h, 1, "a", "v")
		if err := h.RemoveDrive(coming.ID); err != nil {
			t.Fatal(err)
		}
		hangs.Store(true)
		time.Sleep(time.Second)
		go func() { hung <- h.RemoveDrive(leaving.ID) }()
		time.Sleep(time.Minute)
		open := coming.OpenLog
		coming.ResumeLog, coming.OpenLog = nil, func(replay raftlog.Replay) (raftlog.Log, error) {
			<-end
			return open(replay)
		}
		go func() { hung <- h.AddDrive(t.Context(), coming) }()
		synctest.Wait()

		if err := errors.Join(h.RemoveDrive(well.ID), h.AddDrive(t.Context(), well)); err != nil {
			t.Errorf("healthy drive: %v", err)
		}
		if h.AddDrive(t.Context(), leaving) == nil || h.AddDrive(t.Context(), coming) == nil || h.RemoveDrive(leaving.ID) == nil {
			t.Error("two concurrent changes to one drive were allowed")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stuck, err := h.Stop(ctx)
		if err != nil || len(stuck) != 2 || slices.ContainsFunc([]id.Drive{leaving.ID, coming.ID}, func(d id.Drive) bool { return !slices.Contains(stuck, d) }) {
			t.Errorf("stuck: %v, %v; want %s and %s", stuck, err, leaving.ID, coming.ID)
		}
		close(end)
		if err := errors.Join(<-hung, <-hung); !errors.Is(err, replica.ErrClosed) {
			t.Errorf("a drive was added to a host that has stopped: %v", err)
		}
		mustClose(t, h)
	})
}
