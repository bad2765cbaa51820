package server

import (
	"sync"

	"holdfast/internal/release"
)

// newRollbackGuard returns the operations.Config.LevelActive callback for a standalone server. Once
// the protocol level is too high for release 0.3.0, the callback raises the format version of the
// drives to prevent a rollback. Releases up to 0.3.0 do not check the level on a standalone server,
// but they fail to start if any drive has a newer format.
func (s *server) newRollbackGuard(st *storage) func(release.Level) {
	raiseFormats := sync.OnceFunc(func() {
		for _, d := range st.listDrives() {
			if d.Status().Out {
				continue
			}
			if err := d.RaiseFormat(); err != nil {
				s.cfg.Logger.Warn("cannot upgrade the format version of a drive; will retry at the next start", "drive", d.ID(), "error", err)
			}
		}
	})
	return func(level release.Level) {
		if level >= release.RaisedDriveFormat {
			raiseFormats()
		}
	}
}
