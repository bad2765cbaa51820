package server

import (
	"context"
	"time"

	"holdfast/internal/wait"
	"holdfast/node/drive"
)

// openLateDrive tries to open a drive that was not available at startup. Its disk may have been
// full, failing, slow or not mounted yet: systemd does not wait for "nofail" file systems, and a
// file system check can take minutes.
//
// It does not format an empty directory, because the operator may be about to mount a disk or copy
// data there. Empty directories are formatted at the next start.
func (s *storage) openLateDrive(ctx context.Context, path string, suspect error) (d *drive.Drive, err error) {
	if found := inspectMountedDrive(path, rootKeyFingerprint(s.cfg.root), readClusterFile(s.cfg)); found.empty {
		err = errDirEmpty
	} else if err = found.err; err == nil {
		config := s.driveConfig(path)
		config.Suspect = suspect
		d, err = s.attach(ctx, config)
	}
	if err != nil {
		s.unopened.set(path, err, retryAdvice(err))
		return nil, err
	}
	s.serve(d)
	wait.Signal(s.lateAttached)
	return d, nil
}

// registerLateDrives updates the layout whenever a late drive has been attached, because that drive
// may be new or may come from another node.
func (s *server) registerLateDrives(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.core.storage.lateAttached:
		case <-retry:
		}
		if _, err := s.register(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot register a drive that was opened after startup; will retry", "error", err)
			retry = time.After(waitLogInterval)
		}
	}
}
