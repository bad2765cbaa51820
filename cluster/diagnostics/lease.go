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
	// maxRunTime is how long a run can start steps. It allows over a minute for each step.
	maxRunTime = 5 * time.Minute
)

var errTestRunning = kind.New(kind.Conflict, "another speed test is running; try again when it has finished")

// lease reserves a node for one speed test. It expires, so that a killed client or coordinator does
// not block later tests.
type lease struct {
	mu      sync.Mutex
	run     string
	started time.Time
	expires time.Time
	step    Step // empty between steps
}

type leaseRequest struct {
	Run string `json:"run"`
	// TTL is how long the lease is valid. Zero releases it.
	TTL time.Duration `json:"ttl"`
	// Step is the step that starts, or empty if a step has ended.
	Step Step `json:"step"`
}

func leaseMethod() method[leaseRequest, struct{}] {
	return method[leaseRequest, struct{}]{"Lease", func(n *Node, _ context.Context, q leaseRequest) (struct{}, error) {
		return struct{}{}, n.lease.update(q)
	}}
}

// update returns kind.Conflict if another run holds the lease, if the step is already running, or
// if the run has exceeded maxRunTime. It accepts another step of the same run, because a slow node
// can miss the end of a step.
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

// acquireLeases returns the nodes that granted the lease and those that did not respond. If any
// node is leased to another run, it releases the others and returns kind.Conflict.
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

// updateLeases ignores the cancellation of ctx, so that an interrupted test releases its leases.
func (n *Node) updateLeases(ctx context.Context, nodes []member, q leaseRequest) []error {
	return concurrently(nodes, func(m member) error {
		_, err := leaseMethod().call(context.WithoutCancel(ctx), n, m, leaseTimeout, q)
		return err
	})
}
