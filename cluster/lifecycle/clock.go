package lifecycle

import (
	"time"

	"holdfast/internal/kind"
)

const (
	// maxSkew is the largest clock error that is tolerated. If the error is larger, rules do not
	// delete data. The same skew is allowed for request signatures.
	maxSkew = 15 * time.Minute
	// clockWarningInterval is the minimum time between warnings about the clock.
	clockWarningInterval = time.Hour
)

// errUntrustedClock is returned to suspend a scan while the clock is unreliable. The error is
// transient, so the scan later resumes from its cursor.
var errUntrustedClock error = kind.New(kind.Unavailable, "lifecycle: the system clock is unreliable")

// clockGuard detects jumps in the wall clock. If the clock were far ahead, every rule would appear
// to be due and every retention period would appear to have expired.
type clockGuard struct {
	wallStart      time.Time // wall clock time at startup
	monotonicStart time.Time // monotonic time at startup, unaffected by clock changes
	warnedAt       time.Time // time of the last warning; zero while the clock is trusted
}

func newClockGuard(now time.Time) clockGuard {
	return clockGuard{wallStart: now.Round(0), monotonicStart: time.Now()}
}

// checkClock returns errUntrustedClock if the system clock has jumped or disagrees with most other
// nodes. No data may be deleted in that case. now is the current reading of the system clock.
func (r *Runner) checkClock(now time.Time) error {
	moved := now.Sub(r.clock.wallStart) - time.Since(r.clock.monotonicStart)
	alone := r.disagreesWithMajority(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	if moved.Abs() <= maxSkew && !alone {
		if !r.clock.warnedAt.IsZero() {
			r.clock.warnedAt = time.Time{}
			r.cfg.Logger.Info("this node's clock is reliable again; resuming lifecycle rules")
		}
		return nil
	}
	if r.clock.warnedAt.IsZero() || time.Since(r.clock.warnedAt) > clockWarningInterval {
		r.clock.warnedAt = time.Now()
		r.cfg.Logger.Error("lifecycle rules are suspended on this node because its clock jumped or is out of sync with most other nodes. "+
			"Correct the clocks of all nodes; if this node's clock is correct, restart the node",
			"time", now.UTC(), "set_by", moved.Round(time.Second).String(), "differs_from_most", alone)
	}
	return errUntrustedClock
}

// disagreesWithMajority reports whether at least half of the reachable nodes have a clock that
// differs from now by more than maxSkew. The local node counts as reachable and as agreeing.
func (r *Runner) disagreesWithMajority(now time.Time) bool {
	if r.cfg.Clocks == nil {
		return false
	}
	others, agree := r.cfg.Clocks(), 1
	for _, t := range others {
		if now.Sub(t).Abs() <= maxSkew {
			agree++
		}
	}
	return 2*agree <= len(others)+1 && len(others) > 0
}
