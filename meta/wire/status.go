package wire

import (
	"context"
	"encoding/json"
	"sync"

	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// WaitReady blocks until every group has a responsive leader on some node.
func (r *Router) WaitReady(ctx context.Context) error {
	_, err := r.CountLeaderless(ctx)
	return err
}

// CountLeaderless waits until every group has a responsive leader or ctx is done. It returns the
// number of groups without such a leader, and the error for one of those groups.
func (r *Router) CountLeaderless(ctx context.Context) (n int, err error) {
	var wg sync.WaitGroup
	errs := make(chan error, len(r.routes))
	for g := range r.routes {
		wg.Go(func() { errs <- r.waitForLeader(ctx, uint32(g)) })
	}
	wg.Wait()
	for range r.routes {
		if groupErr := <-errs; groupErr != nil {
			n, err = n+1, groupErr
		}
	}
	return n, err
}

// unreachableIndex is a log index that no Raft log ever reaches. Asking for the outcome of the
// entry at this index forces the leader to confirm its leadership.
const unreachableIndex = 1 << 62

func (r *Router) waitForLeader(ctx context.Context, group uint32) error {
	for {
		changed := r.LeaderChanged()
		_, _, err := r.ResolveOutcome(ctx, &replica.UnknownOutcomeError{Group: group, Index: unreachableIndex})
		if err == nil || !kind.Is(err, kind.NotLeader) && !kind.Is(err, kind.Unavailable) {
			return err
		}
		if err := waitForChange(ctx, changed, leaderPollInterval); err != nil {
			return err
		}
	}
}

// Status returns the status of all groups and drives in the cluster, merged from the nodes that
// respond.
func (r *Router) Status(ctx context.Context) raftgroup.Status {
	out := r.host.Status(ctx)
	var mu sync.Mutex
	r.callAllNodes(ctx, request{op: opStatus}, func(payload []byte) {
		var s raftgroup.Status
		if json.Unmarshal(payload, &s) != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		out.Drives = append(out.Drives, s.Drives...)
		for g := range min(len(out.Groups), len(s.Groups)) {
			out.Groups[g] = mergeGroupStatus(out.Groups[g], s.Groups[g])
		}
	})
	return out
}

// mergeGroupStatus merges the statuses that two nodes report for the same group. If both report a
// leader, the one with the higher term wins.
func mergeGroupStatus(a, b raftgroup.GroupStatus) raftgroup.GroupStatus {
	replicas := append(a.Replicas, b.Replicas...)
	if a.Leader.IsZero() || !b.Leader.IsZero() && b.Term > a.Term {
		a = b
	}
	a.Replicas = replicas
	return a
}

// callAllNodes sends a request to every node that is not hung, and calls visit for each successful
// response. A hung node is instead sent a request for leader hints, as a probe. Without such
// traffic, its recovery would never be noticed.
func (r *Router) callAllNodes(ctx context.Context, req request, visit func(payload []byte)) {
	var wg sync.WaitGroup
	for _, n := range r.cfg.Peers.Nodes() {
		c := r.clientFor(n.Address)
		if c.isHung(req.op) {
			go r.fetchHints(c)
			continue
		}
		wg.Go(func() {
			if a, err := c.do(ctx, req); err == nil && a.status == statusOK {
				visit(a.payload)
			}
		})
	}
	wg.Wait()
}
