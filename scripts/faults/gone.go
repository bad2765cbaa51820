package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/cluster/operate"
	"holdfast/scripts/faults/limit"
)

const (
	// removalDetectTimeout is how long the server may take to detect that a drive's files have
	// disappeared.
	goneLimit = 10 * time.Second
	// removalStopTimeout is how long the server may take to shut down after a drive was removed.
	goneStop = 15 * time.Second
	// removalReason is the text that the status must show for a removed drive.
	goneReason = "the files of the drive are gone"
	// minDegradedWrites is the number of writes that must be acknowledged while the drive is
	// offline.
	goneWrites = 20
)

// A removal is a method of taking a drive's files away from a running server.
type removal struct {
	name    string
	prepare func(drive string) error // optional; runs first, while the server is stopped
	strike  func(drive string) error
	mend    func(drive string) error // optional; runs after the server has stopped again
}

var removals = []removal{
	{name: "replaced by an empty directory", strike: func(drive string) error {
		return errors.Join(removeBusy(drive), os.Mkdir(drive, 0o700))
	}},
	{name: "deleted", strike: removeBusy},
	{
		name: "unmounted",
		prepare: func(drive string) error {
			return errors.Join(os.Rename(drive, behind(drive)), os.Mkdir(drive, 0o700), mountDrive(drive))
		},
		strike: unmountDrive,
		mend:   func(drive string) error { return errors.Join(os.Remove(drive), os.Rename(behind(drive), drive)) },
	},
}

// backingDir returns the directory that is bind-mounted at drive.
func behind(drive string) string { return drive + ".behind" }

func mountDrive(drive string) error { return unix.Mount(behind(drive), drive, "", unix.MS_BIND, "") }

func unmountDrive(drive string) error { return unix.Unmount(drive, unix.MNT_DETACH) }

// removeAllWithRetry deletes a directory in which a server may be creating files concurrently.
func removeBusy(path string) error {
	for try := 0; ; try++ {
		err := os.RemoveAll(path)
		if !errors.Is(err, syscall.ENOTEMPTY) || try == 100 {
			return err
		}
	}
}

// testDriveRemoval removes a drive's files while the server is writing to it. The server must
// detect and report the loss, keep serving requests, shut down promptly, and restore full
// redundancy after the next start.
func loseRunning(ctx context.Context, r *run) error {
	r.load.Write(ctx, 20)
	for round := range r.rounds {
		how := removals[round%len(removals)]
		if how.prepare != nil {
			if err := mountable(r.srv.dir); err != nil {
				r.page.Skip("drive "+how.name, err.Error())
				continue
			}
		}
		if err := r.loseOne(ctx, how, r.srv.drive(1+r.rand.IntN(driveCount))); err != nil {
			return fmt.Errorf("round %d, drive %s: %w", round, how.name, err)
		}
	}
	return r.srv.stop()
}

// probeBindMount returns an error if this process cannot create bind mounts.
func mountable(dir string) error {
	if err := unix.Mount(dir, dir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount: %w", err)
	}
	return unix.Unmount(dir, unix.MNT_DETACH)
}

func (r *run) loseOne(ctx context.Context, how removal, drive string) error {
	if how.prepare != nil {
		if err := r.srv.stop(); err != nil {
			return err
		}
		if err := how.prepare(drive); err != nil {
			return err
		}
		defer func() { _ = unmountDrive(drive) }() // in case the run fails before the drive is unmounted
		if err := r.srv.start(ctx); err != nil {
			return err
		}
	}
	r.load.Start(ctx)
	err := r.goOnWithout(ctx, how, drive)
	r.load.Stop()
	if err == nil {
		err = r.load.Verify(ctx, "without the drive")
	}
	if err != nil {
		return err
	}
	if err := r.srv.stopWithin(limit.Relaxed(goneStop)); err != nil {
		return err
	}
	if how.mend != nil {
		if err := how.mend(drive); err != nil {
			return err
		}
	}
	if err := r.srv.start(ctx); err != nil {
		return err
	}
	if err := r.srv.whole(ctx); err != nil {
		return err
	}
	return r.load.Verify(ctx, "at rest")
}

// removeDriveUnderLoad removes the drive, and waits until it has been taken offline and further
// writes have succeeded.
func (r *run) goOnWithout(ctx context.Context, how removal, drive string) error {
	if err := how.strike(drive); err != nil {
		return err
	}
	r.page.Struck("drive " + how.name)
	begin, why := time.Now(), ""
	err := r.srv.await(ctx, "running without the drive", limit.Relaxed(goneLimit), func() bool {
		why = r.srv.outFor(ctx, drive)
		return why != ""
	})
	if err != nil {
		return err
	}
	if !strings.Contains(why, goneReason) {
		return fmt.Errorf("drive status does not contain %q: %s", goneReason, why)
	}
	fmt.Printf("%s was %s; taken offline after %s: %s\n", drive, how.name, time.Since(begin).Round(100*time.Millisecond), why)
	acked := &r.load.Ledger().Acked
	enough := acked.Load() + goneWrites
	return r.srv.await(ctx, "accepting writes", time.Minute, func() bool { return acked.Load() >= enough })
}

// offlineReason returns the reason why the drive was taken offline, or "" if it is online or the
// status is unavailable.
func (s *server) outFor(ctx context.Context, drive string) string {
	c, err := s.client()
	if err != nil {
		return ""
	}
	body, err := call(ctx, c, root(), http.MethodGet, s.address, "status")
	var status operate.Status
	if err != nil || json.Unmarshal(body, &status) != nil {
		return ""
	}
	for i := range status.Drives {
		if d := &status.Drives[i]; d.Path == drive && d.Out {
			return d.Reason
		}
	}
	return ""
}

// stopWithin is like stop, but kills the server and returns an error if it does not exit within
// timeout.
func (s *server) stopWithin(timeout time.Duration) error {
	late := time.AfterFunc(timeout, func() { _ = s.cmd.Process.Signal(syscall.SIGKILL) })
	err := s.stop()
	if !late.Stop() {
		return fmt.Errorf("the server did not stop within %s", timeout)
	}
	return err
}
