package server

import (
	"context"
	"time"

	"holdfast/internal/wait"
	"holdfast/node/drive"
)

// openInBackground keeps trying to open a drive that was not available at startup. Its disk may have been
// full, failing, slow or not mounted yet: systemd does not wait for "nofail" file systems, and a
// file system check can take minutes.
//
// It does not format an empty directory, because the operator may be about to mount a disk or copy
// data there. Empty directories are formatted at the next start.
func (s *storage) openInBackground(path string) {
	config := s.driveConfig(path)
	s.opener.OpenInBackground(config, func(ctx context.Context, suspect error) (*drive.Drive, error) {
		config.Suspect = suspect
		return s.attachLateDrive(ctx, config)
	})
}

// attachLateDrive puts a drive into service, or records why that is not possible.
func (s *storage) attachLateDrive(ctx context.Context, config drive.Config) (d *drive.Drive, err error) {
	path := config.Path
	if found := inspectMountedDrive(path, rootKeyFingerprint(s.cfg.root), readClusterFile(s.cfg)); found.empty && !config.Create {
		err = errDirEmpty
	} else if err = found.err; err == nil {
		d, err = s.attach(ctx, config)
	}
	if err != nil {
		s.unopened.set(path, err, retryAdvice(err))
		return nil, err
	}
	s.unopened.remove(path) // an operator may have added the drive concurrently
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
