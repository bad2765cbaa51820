package outbox

import (
	"sync"
	"time"
)

// TargetStats holds this node's delivery counters for one target since startup. It covers only the
// groups that this node leads.
type TargetStats struct {
	Delivered uint64        // events delivered
	Failed    uint64        // failed attempts
	Dropped   uint64        // events discarded without delivery
	Backlog   uint64        // events waiting for delivery
	Behind    time.Duration // age of the oldest waiting event
}

type statsByTarget struct {
	mu      sync.Mutex
	targets map[string]*TargetStats
	failing map[string]bool
}

// recordAttempt counts a delivery attempt, and logs when a target starts failing or recovers.
func (r *Runner) recordAttempt(target string, delivered int, err error) {
	r.counts.update(target, func(c *TargetStats) {
		c.Delivered += uint64(delivered)
		if err != nil {
			c.Failed++
		}
		failed := r.counts.failing[target]
		switch {
		case err != nil && !failed:
			r.counts.failing[target] = true
			r.cfg.Logger.Warn("cannot deliver events; will retry", "target", target, "error", err)
		case err == nil && failed:
			delete(r.counts.failing, target)
			r.cfg.Logger.Info("event delivery recovered", "target", target)
		}
	})
}

func (s *statsByTarget) update(target string, change func(*TargetStats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.targets[target]
	if t == nil {
		t = &TargetStats{}
		s.targets[target] = t
	}
	change(t)
}

// Stats returns the delivery counters of each target.
func (r *Runner) Stats() map[string]TargetStats {
	out := map[string]TargetStats{}
	r.counts.mu.Lock()
	for name, c := range r.counts.targets {
		out[name] = *c
	}
	r.counts.mu.Unlock()
	r.mu.RLock()
	defer r.mu.RUnlock()
	now := r.cfg.Now()
	for _, g := range r.groups {
		g.mu.Lock()
		for _, b := range g.boxes {
			if n := b.backlog(); n > 0 {
				c := out[b.target]
				c.Backlog += n
				if oldest := b.oldestUndeliveredMs(); oldest > 0 {
					c.Behind = max(c.Behind, now.Sub(time.UnixMilli(oldest)))
				}
				out[b.target] = c
			}
		}
		g.mu.Unlock()
	}
	return out
}
