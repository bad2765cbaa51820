package server

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"holdfast/cluster/reopen"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

const (
	// slowDriveGrace is how long startup waits for the remaining drives after the last one that
	// responded. Drives that take longer are attached in the background.
	slowDriveGrace = 10 * time.Second
	// openRetryInterval is the time between attempts to open the drives while none of them is open.
	openRetryInterval = time.Second
)

var errNotResponding = errors.New("its disk is slow or not responding")

// findHungDirs sets c.hungDirs to the data directories that do not respond, so that the other steps
// of startup can avoid them. It waits for at least one formatted drive, because the node would
// otherwise appear to be new.
func (c *config) findHungDirs() {
	dirs := c.driveDirs()
	for i := range wait.ExceptStragglers(len(dirs), slowDriveGrace, func(i int) bool {
		_, err := drive.ReadIdentity(vfs.OS{}, dirs[i])
		return err == nil && vfs.OS{}.SyncDir(dirs[i]) == nil // the read may come from the cache
	}) {
		c.hungDirs = append(c.hungDirs, dirs[i])
	}
}

// responsiveDirs returns the directories of all drives except c.hungDirs.
func (c *config) responsiveDirs() []string {
	return slices.DeleteFunc(c.driveDirs(), func(path string) bool { return slices.Contains(c.hungDirs, path) })
}

// openDrives opens the drives, and adds the paths of those that are not available to s.latePaths.
// While no drive is open, it retries after temporary errors, because exiting would only cause a
// restart loop.
func (s *storage) openDrives(ctx context.Context, plan drivePlan) error {
	dirs, errs := s.cfg.driveDirs(), s.tryOpenDrives(ctx, plan, nil)
	for i, err := range errs {
		if kind.Is(err, kind.Full) {
			s.cfg.Logger.Error("cannot open a drive: file system is full; waiting for free space", "path", dirs[i], "error", err)
		} else if isRetryable(err) {
			s.cfg.Logger.Error("cannot open a drive because of a transient error; will retry", "path", dirs[i], "error", err)
		}
	}
	for len(s.drives) == 0 && slices.ContainsFunc(errs, isRetryable) {
		if err := wait.Sleep(ctx, openRetryInterval); err != nil {
			return err
		}
		errs = s.tryOpenDrives(ctx, plan, errs)
	}
	return s.checkOpenErrors(plan, errs)
}

// tryOpenDrives opens the drives concurrently, and returns an error or nil for each directory. If
// previous holds the result of an earlier call, only the temporary failures are retried.
func (s *storage) tryOpenDrives(ctx context.Context, plan drivePlan, previous []error) []error {
	dirs, grace := s.cfg.driveDirs(), slowDriveGrace
	if plan.fresh || s.setup != nil && s.setup.bootstrap != nil {
		grace = 0 // a new cluster needs all of its drives
	}
	drives, results := make([]*drive.Drive, len(dirs)), make([]error, len(dirs))
	start := time.Now()
	slow := wait.ExceptStragglers(len(dirs), grace, func(i int) bool {
		config := s.driveConfig(dirs[i])
		config.Create, config.Mark = slices.Contains(plan.format, dirs[i]), rootKeyFingerprint(s.cfg.root)
		if s.setup != nil {
			config.ID = s.setup.drives[dirs[i]]
		}
		switch {
		case slices.Contains(plan.omitted, dirs[i]):
			return false
		case plan.skipped[dirs[i]] != nil:
			results[i] = plan.skipped[dirs[i]]
		case previous != nil && (!isRetryable(previous[i]) || kind.Is(drive.CheckSpace(config), kind.Full)):
			results[i] = previous[i]
		default:
			drives[i], results[i] = drive.Open(ctx, config)
		}
		return results[i] == nil
	})
	waitForSlowCopies(ctx, drives, slow, start)
	errs := make([]error, len(dirs))
	for i, path := range dirs {
		if opened := slow[i]; opened != nil {
			// Let the slow work finish. The drive is then opened again like any other late drive.
			errs[i] = errNotResponding
			unlock, _ := s.lockPath(context.Background(), path) // nothing else holds the lock yet
			go func() {
				defer unlock()
				if <-opened; drives[i] != nil {
					_ = s.closeUnusedDrive(filepath.Clean(path), drives[i]) // the next Open recovers or fails
				}
			}()
		} else if errs[i] = results[i]; drives[i] != nil {
			s.drives = append(s.drives, drives[i])
			s.unopened.remove(path)
		}
	}
	return errs
}

// checkOpenErrors examines the errors from opening the drives, and returns an error if the server
// cannot start. Configuration errors are fatal, for example if a drive is locked by another process
// or has a newer format. Other drives are opened later, except in a new cluster.
func (s *storage) checkOpenErrors(plan drivePlan, errs []error) error {
	dirs := s.cfg.driveDirs()
	for i, err := range errs {
		switch {
		case err == nil:
		case plan.fresh:
			return err
		case errors.Is(err, drive.ErrLocked):
			return fmt.Errorf("%s is in use by another process (check whether the server is already running): %w", dirs[i], err)
		case reopen.IsPermanent(err), errors.Is(err, context.Canceled):
			return err
		default:
			s.cfg.Logger.Error("cannot open a drive; starting without it", "path", dirs[i], "error", err)
			s.unopened.set(dirs[i], err, retryAdvice(err))
			s.latePaths = append(s.latePaths, dirs[i])
		}
	}
	// Damaged drives wait for the revive command, or for the other nodes to permit a rebuild.
	err := errors.Join(errs...)
	canWait := errors.Is(err, drive.ErrIndispensable) || s.setup != nil && len(s.emptyDirs) > 0
	if len(s.drives) == 0 && err != nil && !canWait {
		return fmt.Errorf("cannot open any drive: %w", err)
	}
	return nil
}

// isRetryable reports whether err is a temporary shortage of space, memory or file descriptors.
func isRetryable(err error) bool { return kind.Is(err, kind.Full) || drive.IsTemporary(err) }
