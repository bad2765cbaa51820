package operate

import (
	"context"
	"time"

	"holdfast/internal/beat"
)

const (
	// maxRechecks and recheckDelay limit how long Status waits for a new leader to check its
	// repair queue.
	maxRechecks  = 4
	recheckDelay = 250 * time.Millisecond
)

// Status queries all nodes and combines their reports. Replica moves transfer leadership, which
// leaves redundancy unknown for a moment. Status then queries again instead of reporting that.
func (o *Operator) Status(ctx context.Context) Status {
	s := o.gather(ctx)
	for range maxRechecks {
		unknown := !s.Redundancy.Full && len(s.harm) == 0 && s.Repair.Queued == 0 && s.Redundancy.LostDrives == 0
		if !unknown || s.Rebalance.LeftReplicas+s.Rebalance.MovedReplicas == 0 || beat.Pause(ctx, recheckDelay) != nil {
			break
		}
		s = o.gather(ctx)
	}
	return s
}
