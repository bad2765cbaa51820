package server

import (
	"slices"
	"sync"

	"holdfast/internal/release"
)

// newRollbackGuard returns a function for operations.Config.LevelActive on a standalone server. It
// raises the format of the drives once the protocol level is too high for release 0.3.0. That
// release and earlier ones check the level only in a cluster, but do not start if any drive has a
// newer format.
func (s *server) newRollbackGuard(st *storage) func(release.Level) {
	raiseFormats := sync.OnceFunc(func() {
		st.mu.Lock()
		drives := slices.Clone(st.drives)
		st.mu.Unlock()
		for _, d := range drives {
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
