package operations

import (
	"bytes"
	"context"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/health"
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

// maxProblemReporters is the number of nodes that export the cluster's problems as a metric. Each
// of them queries all nodes, so the cost would be quadratic if every node did.
const maxProblemReporters = 3

// ProblemsForMetrics returns the cluster's problems, or nil if other nodes report them.
func (o *Operator) ProblemsForMetrics() health.List {
	// Other nodes count only if they can report, and if they are likely to be monitored.
	before := slices.DeleteFunc(o.otherLiveNodes(), func(n *cluster.NodeView) bool {
		return !n.Storage || n.Program.Version != o.cfg.Version || bytes.Compare(n.ID[:], o.cfg.Node[:]) > 0
	})
	if len(before) >= maxProblemReporters {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*nodeTimeout)
	defer cancel()
	return o.collectStatus(ctx).Problems
}
