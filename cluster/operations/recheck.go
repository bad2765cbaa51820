package operations

import (
	"context"
	"time"

	"holdfast/internal/wait"
)

const (
	// maxRechecks and recheckDelay limit how long Status waits for a new leader to check its
	// repair queue.
	maxRechecks  = 4
	recheckDelay = 250 * time.Millisecond
)

// Status queries all nodes and combines their reports. When a replica is moved, its group may get a
// new leader, and the redundancy is then briefly unknown. In that case Status retries up to
// maxRechecks times.
func (o *Operator) Status(ctx context.Context) Status {
	s := o.collectStatus(ctx)
	for range maxRechecks {
		unknown := !s.Redundancy.Full && len(s.dataProblems) == 0 && s.Repair.Queued == 0 && s.Redundancy.LostDrives == 0
		if !unknown || s.Rebalance.LeftReplicas+s.Rebalance.MovedReplicas == 0 || wait.Sleep(ctx, recheckDelay) != nil {
			break
		}
		s = o.collectStatus(ctx)
	}
	return s
}
