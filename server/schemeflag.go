package server

import (
	"fmt"

	"holdfast/erasure"
)

// checkSchemeFlag returns an error if --scheme differs from the cluster's scheme, because the flag
// cannot change the scheme of an existing cluster. If the scheme was changed with "scheme set", it
// only logs a warning, so that an outdated flag does not prevent the nodes from restarting.
func (s *server) checkSchemeFlag() error {
	flag, view := s.cfg.Scheme, s.directory.View()
	switch {
	case flag == erasure.Scheme{} || flag == view.Scheme:
		return nil
	case view.SchemeSet.IsZero():
		return fmt.Errorf(`--scheme %s: the cluster has scheme %s; remove --scheme, and run "holdfast admin scheme set %[1]s" to change it`, flag, view.Scheme)
	}
	s.cfg.Logger.Warn(`ignoring --scheme, because the scheme was changed with "holdfast admin scheme set"; remove the setting`, "flag", flag.String(), "scheme", view.Scheme.String())
	return nil
}
