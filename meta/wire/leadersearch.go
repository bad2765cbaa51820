package wire

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
)

// leaderSearch holds the state of the search for group leaders. A search queries every node for the
// leaders of all groups, so all waiting requests can share one search.
type leaderSearch struct {
	mu      sync.Mutex
	running chan struct{} // closed when the current search finishes; nil if none is running
	last    time.Time     // when the last search finished
}

const (
	// searchTimeout is how long a leader search waits for responses. Responses that arrive later
	// still update the cached leaders.
	searchTimeout = 300 * time.Millisecond
	// minSearchInterval is the minimum time between searches. Without it, requests for a leaderless
	// group would search continuously.
	minSearchInterval = 25 * time.Millisecond
	// slowQueryThreshold is how long a query may take before it triggers a leader search.
	// slowQuerySearchInterval is the minimum time between such searches. The interval is needed
	// because every query exceeds the threshold on a busy machine.
	slowQueryThreshold      = 50 * time.Millisecond
	slowQuerySearchInterval = time.Second
	// hintTimeout is the timeout of a hint request.
	hintTimeout = 2 * time.Second
)

// findLeader returns a client for the group's likely leader, excluding the addresses in tried. It
// returns nil if none is known.
func (r *Router) findLeader(ctx context.Context, group uint32, requestOp op, tried []string) *peerClient {
	if c := r.cachedLeader(group, requestOp, tried); c != nil {
		return c
	}
	if drive, ok := r.host.LeaderHint(group); ok {
		r.cacheReportedLeader(group, drive)
		if c := r.cachedLeader(group, requestOp, tried); c != nil {
			return c
		}
	}
	if !r.searchLeaders(ctx, minSearchInterval) {
		return nil
	}
	return r.cachedLeader(group, requestOp, tried)
}

// cachedLeader returns a client for the group's cached leader. It returns nil if no leader is
// cached, if the leader's address is in tried, or if the leader is hung.
func (r *Router) cachedLeader(group uint32, requestOp op, tried []string) *peerClient {
	l := r.routes[group].leader.Load()
	if l == nil || slices.Contains(tried, l.address) {
		return nil
	}
	c := r.clientFor(l.address)
	if c.isHung(requestOp) {
		return nil
	}
	return c
}

// cacheReportedLeader caches a leader reported by a follower, unless a responsive leader is already
// cached.
func (r *Router) cacheReportedLeader(group uint32, drive id.Drive) {
	address, ok := r.cfg.Peers.NodeAddress(drive)
	if !ok || r.clientFor(address).isHung(opPropose) {
		return
	}
	s := &r.routes[group]
	l := s.leader.Load()
	if l == nil || l.address != address && r.clientFor(l.address).isHung(opPropose) {
		s.leader.CompareAndSwap(l, &leader{address: address})
	}
}

// do sends a request to a peer and waits for the response. If the request is a query, it is
// canceled as soon as a different leader becomes known. A slow former leader could otherwise take a
// long time to reject the query.
func (r *Router) do(ctx context.Context, peer *peerClient, req request) (response, error) {
	if req.op != opQuery {
		return peer.do(ctx, req)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	slowTimer := time.AfterFunc(slowQueryThreshold, func() {
		for ctx.Err() == nil {
			changed := r.LeaderChanged()
			if l := r.routes[req.group].leader.Load(); l != nil && l.address != peer.address {
				cancel()
				return
			}
			go r.searchLeaders(ctx, slowQuerySearchInterval)
			_ = waitForChange(ctx, changed, slowQuerySearchInterval)
		}
	})
	defer slowTimer.Stop()
	return peer.do(ctx, req)
}

// searchLeaders joins the running search or starts a new one, and reports whether it completed. It
// returns false immediately if the last search finished less than minInterval ago.
func (r *Router) searchLeaders(ctx context.Context, minInterval time.Duration) bool {
	s := &r.search
	s.mu.Lock()
	running := s.running
	if running == nil {
		if time.Since(s.last) < minInterval {
			s.mu.Unlock()
			return false
		}
		running = make(chan struct{})
		s.running = running
		r.counts.searches.Add(1)
		go func() {
			r.fetchAllHints()
			s.mu.Lock()
			s.running, s.last = nil, time.Now()
			s.mu.Unlock()
			close(running)
		}()
	}
	s.mu.Unlock()
	select {
	case <-running:
		return true
	case <-ctx.Done():
		return false
	}
}

// fetchAllHints requests leader hints from all nodes, and waits up to searchTimeout for the healthy
// nodes to respond.
func (r *Router) fetchAllHints() {
	nodes := r.cfg.Peers.Nodes()
	answered := make(chan struct{}, len(nodes))
	awaited := 0
	for _, n := range nodes {
		c := r.clientFor(n.Address)
		healthy := n.Alive && !c.isHung(opPropose)
		if healthy {
			awaited++
		}
		go func() {
			r.fetchHints(c)
			if healthy {
				answered <- struct{}{}
			}
		}()
	}
	timer := time.NewTimer(searchTimeout)
	defer timer.Stop()
	for range awaited {
		select {
		case <-answered:
		case <-timer.C:
			return
		}
	}
}

func (r *Router) fetchHints(peer *peerClient) {
	ctx, cancel := context.WithTimeout(r.ctx, hintTimeout)
	defer cancel()
	if a, err := peer.do(ctx, request{op: opHints}); err == nil && a.status == statusOK {
		r.applyHints(peer.address, decodeHints(a.payload))
	}
}

// applyHints updates the cached leaders from the hints sent by the node at address. A node's claim
// to be the leader takes precedence over a follower's report.
//
// If the node has been removed from the cluster, a hint is accepted only if the node itself claims
// to be the leader and its term is not outdated. This is because nodes that an operator marked as
// lost may have formed a separate quorum in an earlier term.
func (r *Router) applyHints(address string, hints []hint) {
	removed, changed := r.isRemoved(address), false
	for g := range min(len(hints), len(r.routes)) {
		s := &r.routes[g]
		l := s.leader.Load()
		h := hints[g]
		if known := s.committed.Load(); removed && (h.kind != hintLeader || known != nil && h.leaderState.term < known.term) {
			h.kind = hintNone
		}
		switch h.kind {
		case hintLeader:
			changed = s.recordLeader(address, h.leaderState) || changed
		case hintFollower:
			r.cacheReportedLeader(uint32(g), h.drive)
			changed = changed || s.leader.Load() != l
		case hintNone:
			if l != nil && l.address == address {
				s.leader.CompareAndSwap(l, nil)
			}
		}
	}
	r.publishRemoteTerms()
	if changed {
		r.signalChanged()
	}
}

func (r *Router) isRemoved(address string) bool {
	return slices.ContainsFunc(r.cfg.Peers.Nodes(), func(n Node) bool { return n.Address == address && n.Removed })
}

// waitForChange blocks until the changed channel is closed, the timeout elapses, or ctx is done. It
// returns an error only in the last case.
func waitForChange(ctx context.Context, changed <-chan struct{}, timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// leaderPollInterval is the maximum time between checks while waiting for a leader.
const leaderPollInterval = 100 * time.Millisecond
