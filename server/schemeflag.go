package server

import (
	"fmt"

	"holdfast/erasure"
)

// checkSchemeFlag compares --scheme with the cluster's scheme. After "scheme set", the flag is
// outdated in every configuration file, and must not keep the nodes from restarting. Otherwise a
// difference means that the operator expects the flag to change the scheme.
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
