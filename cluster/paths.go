package cluster

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// Paths controls how this node connects to the other nodes.
type Paths interface {
	// Probe polls the node at address on a new connection that uses path.
	Probe(ctx context.Context, address string, path rpc.Path) error
	// SetPath makes all later calls to address use path.
	SetPath(address string, path rpc.Path)
	// Redial makes all later calls to address use new connections.
	Redial(address string)
}

const (
	// probeTimeout limits the search for a path that works.
	probeTimeout = 4 * time.Second
	// probeHeadStart is how long the current path is probed alone, so that a node that is only busy
	// does not receive several handshakes.
	probeHeadStart = 300 * time.Millisecond
	// confirmTimeout is how much slower than another path a preferred path may be. It allows for
	// one lost SYN, which is sent again after a second.
	confirmTimeout = 1500 * time.Millisecond
	// minSearchInterval is the minimum time between searches for a path to one node.
	minSearchInterval = time.Second
	// stablePeriod is how long the direct path must work before it is used again. A flapping link
	// therefore stays unused.
	stablePeriod = 30 * time.Second
	// maxRelayProbes is the maximum number of relays that one search tries.
	maxRelayProbes = 2
)

// pathState holds this node's path to one address.
type pathState struct {
	current      rpc.Path
	switched     time.Time // when current was set
	searching    bool
	lastSearch   time.Time
	testing      bool      // a probe of the direct path is in flight
	lastWorked   time.Time // the last such probe that succeeded
	workingSince time.Time // the first such probe, or the last one that failed
}

// pathResult is the outcome of a search, or of a probe of the direct path.
type pathResult struct {
	address  string
	isSearch bool
	path     rpc.Path
	err      error
}

// ReportFailure notifies the Directory that a call to address has failed in a way that suggests a
// network fault. It does not block.
func (d *Directory) ReportFailure(address string) {
	select {
	case d.failures <- address:
	default: // the next failure is reported again
	}
}

// nodeAt returns the other node that has the address, or nil. It prefers a live node.
func (v *View) nodeAt(address string) (found *NodeView) {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.PeerAddress == address && !n.Local && (found == nil || n.Alive) {
			found = n
		}
	}
	return found
}

// IsPeerAddress reports whether another node of the cluster has the address. A node that was
// removed counts only while it is running.
func (d *Directory) IsPeerAddress(address string) bool {
	n := d.View().nodeAt(address)
	return n != nil && (n.Alive || n.State != metapb.Node_GONE)
}

// searchPath starts a search for a working path to address, unless one has run recently.
func (s *directoryState) searchPath(ctx context.Context, address string) {
	target, now := s.previous.view.nodeAt(address), s.d.cfg.Now()
	if target == nil || s.d.cfg.Paths == nil {
		return
	}
	if s.paths[address] == nil {
		s.paths[address] = &pathState{}
	}
	p, interval := s.paths[address], minSearchInterval
	if polled := s.nodes[target.ID]; !target.Alive && (polled == nil || !polled.gossipAlive) {
		interval = deadPollInterval
	}
	if p.searching || now.Sub(p.lastSearch) < interval {
		return
	}
	p.searching, p.lastSearch = true, now
	current, candidates := p.current, s.candidatePaths(target.ID)
	if relay, ok := s.steadyRelay(target.ID, candidates); ok && current == (rpc.Path{}) {
		current = relay
	}
	s.startProbe(ctx, func() pathResult {
		path, err := choosePath(ctx, current, candidates, func(ctx context.Context, path rpc.Path) (rpc.Path, error) {
			return path, s.d.cfg.Paths.Probe(ctx, address, path)
		})
		return pathResult{address, true, path, err}
	})
}

func (s *directoryState) startProbe(ctx context.Context, probe func() pathResult) {
	s.workers.Go(func() {
		select {
		case s.pathResults <- probe():
		case <-ctx.Done():
		}
	})
}

// candidatePaths returns the possible paths to a node, the best first. A relay must reach the node
// without another relay, and be reachable in the same way. The order of the relays is random.
func (s *directoryState) candidatePaths(target id.Node) []rpc.Path {
	paths := []rpc.Path{{}, {Small: true}}
	limit := len(paths) + maxRelayProbes
	for n, p := range s.nodes {
		report, ok := s.freshReport(n)
		if link := report.link(target); ok && n != target && !p.unreachable && s.pathTo(p.address).Relay == "" && !isCut(link) && len(paths) < limit {
			paths = append(paths, rpc.Path{Relay: p.address})
		}
	}
	return paths
}

// steadyRelay returns a relay if the direct link to target flaps. That is the case if several polls
// of target have failed recently, but none on either link of the relay. Short outages end before
// choosePath can confirm them.
func (s *directoryState) steadyRelay(target id.Node, candidates []rpc.Path) (rpc.Path, bool) {
	if p := s.nodes[target]; p == nil || !s.isRecent(p.lastMisses[1]) {
		return rpc.Path{}, false
	}
	for n, p := range s.nodes {
		path := rpc.Path{Relay: p.address}
		if r, _ := s.freshReport(n); slices.Contains(candidates, path) && !s.isRecent(r.first) && !s.isRecent(p.lastMisses[0]) && !r.link(target).GetMissedPoll() {
			return path, true
		}
	}
	return rpc.Path{}, false
}

func (s *directoryState) isRecent(t time.Time) bool { return s.d.cfg.Now().Sub(t) < stablePeriod }

func (s *directoryState) pathTo(address string) rpc.Path {
	if p := s.paths[address]; p != nil {
		return p.current
	}
	return rpc.Path{}
}

// isUnstable reports whether the direct path to address is unused although it has worked recently.
func (s *directoryState) isUnstable(address string) bool {
	p := s.paths[address]
	return p != nil && p.current != rpc.Path{} && p.lastWorked.After(p.switched) && s.isRecent(p.lastWorked)
}

// hasSwitchedPath reports whether the path to address has changed after the given time.
func (s *directoryState) hasSwitchedPath(address string, since time.Time) bool {
	return s.paths[address] != nil && s.paths[address].switched.After(since)
}

// choosePath returns the current path if it works, and otherwise the first candidate that works. A
// path counts as broken only if it fails after another one has succeeded. A node that is slow, or
// has just started, therefore keeps its path.
func choosePath(ctx context.Context, current rpc.Path, candidates []rpc.Path, probe func(context.Context, rpc.Path) (rpc.Path, error)) (rpc.Path, error) {
	others := slices.DeleteFunc(slices.Clone(candidates), func(p rpc.Path) bool { return p == current })
	order, start := append([]rpc.Path{current}, others...), time.Now()
	search, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	fastest, err := wait.FirstSuccess(search, order, probeHeadStart, probe)
	if err != nil || fastest == current {
		return current, err
	}
	preferred := order[:slices.Index(order, fastest)]
	for _, r := range rpc.CallAll(ctx, preferred, confirmTimeout+time.Since(start), probe) {
		if r.Err == nil {
			return r.Peer, nil
		}
	}
	return fastest, ctx.Err()
}

// testDirectPaths probes the direct path to each address that uses another one. It also discards
// the paths to addresses that no node has any more.
func (s *directoryState) testDirectPaths(ctx context.Context) {
	for address, p := range s.paths {
		switch {
		case p.searching || p.testing:
		case s.previous.view.nodeAt(address) == nil:
			s.d.cfg.Paths.SetPath(address, rpc.Path{})
			delete(s.paths, address)
		case p.current != rpc.Path{}:
			p.testing = true
			s.startProbe(ctx, func() pathResult {
				ctx, cancel := context.WithTimeout(ctx, pollInterval)
				defer cancel()
				return pathResult{address: address, err: s.d.cfg.Paths.Probe(ctx, address, rpc.Path{})}
			})
		}
	}
}

// handlePathResult switches to the path in result if it works and is due.
func (s *directoryState) handlePathResult(ctx context.Context, result pathResult) {
	p, now := s.paths[result.address], s.d.cfg.Now()
	target := s.previous.view.nodeAt(result.address)
	if result.isSearch {
		p.searching = false
		// A firewall can reject new connections and keep the old ones. The node must not lead
		// groups that only some nodes can use.
		if result.err != nil && target != nil && target.Alive {
			s.d.cfg.Paths.Redial(result.address)
		}
	} else {
		if p.testing = false; result.err != nil || p.workingSince.IsZero() {
			p.workingSince = now
		}
		if result.err == nil {
			p.lastWorked = now
		}
		if now.Sub(p.workingSince) < stablePeriod {
			return
		}
	}
	if result.err != nil || result.path == p.current || target == nil {
		return
	}
	p.current, p.switched, p.workingSince = result.path, now, time.Time{}
	s.d.cfg.Paths.SetPath(result.address, result.path)
	switch log := s.d.cfg.Logger.With("node", target.ID, "name", target.Name, "address", result.address); {
	case result.path.Small:
		log.Warn("large packets to or from a node are lost; using small packets. Check the MTU of the network")
	case result.path.Relay != "":
		log.Warn("cannot connect to a node directly; using another node as a relay. Check the network", "relay", result.path.Relay)
	default:
		log.Info("the direct connection to a node works again")
	}
	if polled := s.nodes[target.ID]; polled != nil && polled.unreachable && !polled.confirming {
		polled.confirming = true
		s.startPoll(ctx, pollResult{node: target.ID, address: polled.address, urgent: true}, 1, pollTimeout)
	}
	s.publish()
}
