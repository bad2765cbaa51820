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

	"holdfast/cluster/operations"
	"holdfast/scripts/faults/limit"
)

const (
	// removalDetectTimeout is how long the server may take to detect that a drive's files have
	// disappeared.
	removalDetectTimeout = 10 * time.Second
	// removalStopTimeout is how long the server may take to shut down after a drive was removed.
	removalStopTimeout = 15 * time.Second
	// removalReason is the text that the status must show for a removed drive.
	removalReason = "drive files are missing"
	// minDegradedWrites is the number of writes that must be acknowledged while the drive is
	// offline.
	minDegradedWrites = 20
)

// A removal is one way to make a drive's files disappear while the server is running.
type removal struct {
	name    string
	prepare func(drive string) error // optional; runs first, while the server is stopped
	inject  func(drive string) error
	restore func(drive string) error // optional; runs after the server has stopped again
}

var removals = []removal{
	{name: "replaced by an empty directory", inject: func(drive string) error {
		return errors.Join(removeAllWithRetry(drive), os.Mkdir(drive, 0o700))
	}},
	{name: "deleted", inject: removeAllWithRetry},
	{
		name: "unmounted",
		prepare: func(drive string) error {
			return errors.Join(os.Rename(drive, backingDir(drive)), os.Mkdir(drive, 0o700), mountDrive(drive))
		},
		inject:  unmountDrive,
		restore: func(drive string) error { return errors.Join(os.Remove(drive), os.Rename(backingDir(drive), drive)) },
	},
}

// backingDir returns the directory that is bind-mounted at drive.
func backingDir(drive string) string { return drive + ".behind" }

func mountDrive(drive string) error {
	return unix.Mount(backingDir(drive), drive, "", unix.MS_BIND, "")
}

func unmountDrive(drive string) error { return unix.Unmount(drive, unix.MNT_DETACH) }

// removeAllWithRetry deletes a directory in which a server may be creating files concurrently.
func removeAllWithRetry(path string) error {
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
func testDriveRemoval(ctx context.Context, st *serverTest) error {
	st.load.Write(ctx, 20)
	for round := range st.rounds {
		how := removals[round%len(removals)]
		if how.prepare != nil {
			if err := probeBindMount(st.srv.dir); err != nil {
				st.page.Skip("drive "+how.name, err.Error())
				continue
			}
		}
		if err := st.runRemovalRound(ctx, how, st.srv.drivePath(1+st.rand.IntN(driveCount))); err != nil {
			return fmt.Errorf("round %d, drive %s: %w", round, how.name, err)
		}
	}
	return st.srv.stop()
}

// probeBindMount returns an error if this process cannot create bind mounts.
func probeBindMount(dir string) error {
	if err := unix.Mount(dir, dir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount: %w", err)
	}
	return unix.Unmount(dir, unix.MNT_DETACH)
}

func (t *serverTest) runRemovalRound(ctx context.Context, method removal, drive string) error {
	if method.prepare != nil {
		if err := t.srv.stop(); err != nil {
			return err
		}
		if err := method.prepare(drive); err != nil {
			return err
		}
		defer func() { _ = unmountDrive(drive) }() // in case the run fails before the drive is unmounted
		if err := t.srv.start(ctx); err != nil {
			return err
		}
	}
	t.load.Start(ctx)
	err := t.removeDriveUnderLoad(ctx, method, drive)
	t.load.Stop()
	if err == nil {
		err = t.load.Verify(ctx, "without the drive")
	}
	if err != nil {
		return err
	}
	if err := t.srv.stopWithin(limit.Relaxed(removalStopTimeout)); err != nil {
		return err
	}
	if method.restore != nil {
		if err := method.restore(drive); err != nil {
			return err
		}
	}
	if err := t.srv.start(ctx); err != nil {
		return err
	}
	if err := t.srv.waitFullRedundancy(ctx); err != nil {
		return err
	}
	return t.load.Verify(ctx, "at rest")
}

// removeDriveUnderLoad removes the drive, and waits until it has been taken offline and further
// writes have succeeded.
func (t *serverTest) removeDriveUnderLoad(ctx context.Context, method removal, drive string) error {
	if err := method.inject(drive); err != nil {
		return err
	}
	t.page.RecordFault("drive " + method.name)
	begin, reason := time.Now(), ""
	err := t.srv.waitUntil(ctx, "running without the drive", limit.Relaxed(removalDetectTimeout), func() bool {
		reason = t.srv.offlineReason(ctx, drive)
		return reason != ""
	})
	if err != nil {
		return err
	}
	if !strings.Contains(reason, removalReason) {
		return fmt.Errorf("drive status does not contain %q: %s", removalReason, reason)
	}
	fmt.Printf("%s was %s; taken offline after %s: %s\n", drive, method.name, time.Since(begin).Round(100*time.Millisecond), reason)
	acked := &t.load.Ledger().Acked
	enough := acked.Load() + minDegradedWrites
	return t.srv.waitUntil(ctx, "accepting writes", time.Minute, func() bool { return acked.Load() >= enough })
}

// offlineReason returns the reason why the drive was taken offline, or "" if it is online or the
// status is unavailable.
func (s *server) offlineReason(ctx context.Context, drive string) string {
	c, err := s.client()
	if err != nil {
		return ""
	}
	body, err := callAdminAPI(ctx, c, rootCredentials(), http.MethodGet, s.address, "status")
	var status operations.Status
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
