package server

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/wait"
)

// mountPollInterval is the time between checks for drives that were missing at startup.
const mountPollInterval = 5 * time.Second

// awaitMounts waits for disks that are mounted after the server has started, and puts their drives
// into service. This can happen at boot, because systemd does not wait for "nofail" file systems,
// and a file system check can take minutes.
//
// awaitMounts does not format empty directories, because the operator may be about to mount a disk
// or copy data there. Empty directories are formatted at the next start.
func (s *server) awaitMounts(ctx context.Context) {
	missing, before := slices.Clone(s.core.storage.missingPaths), readClusterFile(&s.cfg)
	for len(missing) > 0 {
		if wait.Sleep(ctx, mountPollInterval) != nil {
			return
		}
		missing = slices.DeleteFunc(missing, func(path string) bool { return s.tryAttachLateDrive(ctx, path, before) })
	}
}

// tryAttachLateDrive tries to put the drive at path into service. It returns false if the attempt
// should be repeated later.
func (s *server) tryAttachLateDrive(ctx context.Context, path string, previous clusterFile) bool {
	st := s.core.storage
	if d := inspectMountedDrive(path, rootKeyFingerprint(s.cfg.root), previous); d.err != nil || d.empty {
		st.recordMissingDrive(d)
		return false
	}
	d, err := st.attachDrive(ctx, path)
	if isRetryable(err) {
		st.unopened.set(path, err, retryAdvice(err))
		return false
	}
	if err != nil {
		st.unopened.set(path, err, adviceRestart)
	} else {
		st.serve(d)
		_, err = s.register(ctx)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		s.cfg.Logger.Error("cannot open a newly mounted drive; restart the server to retry", "path", path, "error", err)
	default:
		s.cfg.Logger.Info("a drive that was missing at startup is now in service", "drive", d.ID(), "path", path)
	}
	return true
}
