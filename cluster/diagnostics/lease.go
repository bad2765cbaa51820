package diagnostics

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/kind"
)

const (
	// leaseTimeout is the timeout for acquiring or releasing a lease on another node.
	leaseTimeout = 3 * time.Second
	// maxRunTime is the time after which a run can no longer start new steps. It allows more than a
	// minute per step.
	maxRunTime = 5 * time.Minute
)

var errTestRunning = kind.New(kind.Conflict, "another speed test is running; try again when it has finished")

// lease reserves a node for one speed test. Leases expire so that a crashed client or coordinator
// cannot block later tests.
type lease struct {
	mu      sync.Mutex
	run     string
	started time.Time
	expires time.Time
	step    Step // empty between steps
}

type leaseRequest struct {
	Run string `json:"run"`
	// TTL is how long the lease is valid. A zero TTL releases the lease.
	TTL time.Duration `json:"ttl"`
	// Step is the step that is starting. It is empty if the request marks the end of a step.
	Step Step `json:"step"`
}

func leaseMethod() method[leaseRequest, struct{}] {
	return method[leaseRequest, struct{}]{"Lease", func(n *Node, _ context.Context, q leaseRequest) (struct{}, error) {
		return struct{}{}, n.lease.update(q)
	}}
}

// update acquires, renews or releases the lease. It returns kind.Conflict if another run holds the
// lease, if the step is already running, or if the run has exceeded maxRunTime. A run may start a
// new step while its previous step is still recorded, because a slow node can miss the request that
// ends a step.
func (l *lease) update(q leaseRequest) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch now := time.Now(); {
	case !now.Before(l.expires):
		l.started = now
	case l.run != q.Run, q.Step != "" && (q.Step == l.step || now.Sub(l.started) > maxRunTime):
		return errTestRunning
	}
	l.run, l.expires, l.step = q.Run, time.Now().Add(q.TTL), q.Step
	return nil
}

// acquireLeases requests a lease from every node. It returns the nodes that granted one and the
// nodes that did not respond. If any node is leased to another run, it releases the acquired leases
// and returns kind.Conflict.
func (n *Node) acquireLeases(ctx context.Context, run string, step Step, ttl time.Duration) (leased []member, skipped []Skipped, err error) {
	all := members(n.cfg.View())
	for i, callErr := range n.updateLeases(ctx, all, leaseRequest{Run: run, TTL: ttl, Step: step}) {
		switch {
		case callErr == nil:
			leased = append(leased, all[i])
		case kind.Is(callErr, kind.Conflict):
			err = errTestRunning // without the details of the RPC
		default:
			skipped = append(skipped, Skipped{nodeSubject(all[i].Name), describeFailure(callErr)})
		}
	}
	if err != nil {
		n.updateLeases(ctx, leased, leaseRequest{Run: run})
		return nil, nil, err
	}
	return leased, skipped, nil
}

// updateLeases sends q to the given nodes and returns one error value per node. It ignores the
// cancellation of ctx, so that an interrupted test still releases its leases.
func (n *Node) updateLeases(ctx context.Context, nodes []member, q leaseRequest) []error {
	return mapConcurrently(nodes, func(m member) error {
		_, err := leaseMethod().call(context.WithoutCancel(ctx), n, m, leaseTimeout, q)
		return err
	})
}
