package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/id"
	"holdfast/internal/plaintext"
	"holdfast/internal/wait"
)

// emptyDirInterval is the time between checks of the empty directories that await confirmation.
const emptyDirInterval = 2 * time.Second

var errUnconfirmed = errors.New("its directory is empty, and was not formatted because more drives are missing than the scheme tolerates")

// openExistingDrives opens the drives. Unless the cluster is new, it adds the empty data directories
// to s.emptyDirs instead of formatting them, because only the layout shows which drives they replace.
func (s *storage) openExistingDrives(ctx context.Context, plan drivePlan) error {
	if s.setup == nil && !plan.fresh || s.setup != nil && s.setup.bootstrap == nil {
		s.emptyDirs = slices.DeleteFunc(slices.Clone(plan.format), s.cfg.isMetadataDir)
	}
	plan.omitted = s.emptyDirs
	if err := s.openDrives(ctx, plan); err != nil {
		return err
	}
	if s.setup != nil || len(s.emptyDirs) == 0 || len(s.latePaths) > 0 || readClusterFile(s.cfg).cluster != "" || slices.ContainsFunc(s.drives, isDriveUsed) {
		return nil
	}
	// The first start of a standalone server was interrupted while it formatted the drives.
	plan.omitted = slices.DeleteFunc(s.cfg.driveDirs(), func(path string) bool { return slices.Contains(s.emptyDirs, path) })
	s.emptyDirs = nil
	return s.openDrives(ctx, plan)
}

// useEmptyDirs formats the given directories, which were empty at startup, except for those that
// need confirmation. It returns the latter. A disk that has been mounted since then is opened.
func (s *server) useEmptyDirs(ctx context.Context, paths []string) (waiting []string) {
	st, view := s.core.storage, s.directory.View()
	unconfirmed := operations.UnconfirmedReplacements(view, st.emptyDirs, nil)
	if len(unconfirmed) > 0 {
		unconfirmed = operations.UnconfirmedReplacements(view, st.emptyDirs, s.abandonedDrives(ctx))
	}
	var usable []string
	for _, path := range paths {
		if slices.Contains(unconfirmed, path) && inspectDrive(path, "").empty {
			waiting = append(waiting, path)
			st.unopened.set(path, errUnconfirmed, s.confirmationAdvice(path))
		} else {
			usable = append(usable, path)
		}
	}
	wait.ExceptStragglers(len(usable)+1, slowDriveGrace, func(i int) bool {
		if i == len(usable) {
			return true // starts the grace period, even if every disk hangs
		}
		config := st.driveConfig(usable[i])
		config.Create = !slices.Contains(unconfirmed, usable[i])
		if _, err := st.attachLateDrive(ctx, config); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Error("cannot open a drive; continuing without it", "path", usable[i], "error", err)
			st.openInBackground(usable[i])
		}
		return true
	})
	return waiting
}

// watchEmptyDirs repeats useEmptyDirs until no directory needs confirmation.
func (s *server) watchEmptyDirs(ctx context.Context, waiting []string) {
	for first := true; len(waiting) > 0 && wait.Sleep(ctx, emptyDirInterval) == nil; first = false {
		// Nothing was logged at startup, when the other nodes may not have been polled yet.
		if waiting = s.useEmptyDirs(ctx, waiting); first {
			for _, path := range waiting {
				s.cfg.Logger.Error("cannot use a drive: "+errUnconfirmed.Error(), "path", path, "advice", s.confirmationAdvice(path))
			}
		}
	}
}

func (s *server) confirmationAdvice(path string) string {
	command := "holdfast admin drive add " + plaintext.ShellWord(path, "PATH")
	if s.network != nil {
		command += " --node " + s.network.self.ID.String()
	}
	return "Mount the disk. If it is permanently lost, confirm its replacement with `" + command + "`"
}

// maxConfirmationAge is how long a recovery confirms the replacement of its abandoned drives. Such a
// drive may return, and fail to mount much later.
const maxConfirmationAge = time.Hour

// abandonedDrives returns the drives whose loss an operator has confirmed with the revive command.
func (s *server) abandonedDrives(ctx context.Context) (drives []id.Drive) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	rejoined := map[id.Drive]bool{}
	for _, g := range s.groupStatus(ctx).Groups {
		for _, r := range g.Recoveries {
			if time.Since(r.Time) > maxConfirmationAge {
				continue
			}
			drives = append(drives, r.Abandoned...)
			for _, m := range g.Members {
				rejoined[m.Drive] = rejoined[m.Drive] || slices.Contains(r.Abandoned, m.Drive)
			}
		}
	}
	return slices.DeleteFunc(drives, func(d id.Drive) bool { return rejoined[d] })
}
