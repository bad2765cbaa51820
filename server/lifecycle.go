package server

import (
	rules "holdfast/bucket/lifecycle"
	"holdfast/cluster/lifecycle"
	"holdfast/internal/release"
	"holdfast/internal/telemetry"
)

// newLifecycleRunner creates the runner that applies lifecycle rules. The runner handles only the
// groups for which this node is the leader. newLifecycleRunner returns nil if lifecycle rules are
// disabled.
func (s *server) newLifecycleRunner(c *core) (*lifecycle.Runner, error) {
	if s.cfg.LifecycleInterval < 0 {
		return nil, nil
	}
	if day := s.cfg.LifecycleDay; day != 0 && day != rules.Day {
		s.cfg.Logger.Warn("--lifecycle-debug-interval is for tests only: lifecycle rules will delete objects early", "day", day.String())
	}
	return lifecycle.New(lifecycle.Config{
		Metadata: c.meta, Groups: c.storage.host, Clocks: s.directory.Clocks,
		Level:    func() release.Level { return s.directory.View().Level },
		Interval: s.cfg.LifecycleInterval, Day: s.cfg.LifecycleDay, Audit: s.audit, Logger: s.cfg.Logger,
	})
}

func (s *server) lifecycleStats() telemetry.Lifecycle {
	c := s.currentCore()
	if c == nil || !s.isEngineRunning() || c.lifecycle == nil {
		return telemetry.Lifecycle{}
	}
	return telemetry.Lifecycle(c.lifecycle.Stats())
}
