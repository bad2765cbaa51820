package cluster

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/cluster/gossip"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/proto/metapb"
)

// directoryState holds the inputs from which views are built. It is owned by a single goroutine.
type directoryState struct {
	d        *Directory
	started  time.Time
	layout   *metapb.ClusterLayout // nil until the first successful read
	members  []gossip.Member
	nodes    map[id.Node]*polledNode
	last     map[id.Drive]node.Status // latest status of every drive ever reported
	routed   map[id.Drive]route
	previous *snapshot

	paths            map[string]*pathState // by address
	reports          map[id.Node]linkReport
	unreachableSince map[nodePair]time.Time // when each running node was first reported as unreachable
	noneMissedAt     time.Time              // see missedNodes
	pollsAtShutOut   uint64                 // Directory.incomingPolls when no peer last reached this node

	pollResults chan pollResult
	pathResults chan pathResult
	layouts     chan *metapb.ClusterLayout
	slots       chan struct{} // limits concurrent polls
	workers     sync.WaitGroup
}

// polledNode holds the polling state of a storage node.
type polledNode struct {
	address     string
	gossipAlive bool // gossip considers the node alive
	polling     bool // a regular poll is in flight
	confirming  bool // an urgent poll is in flight, because gossip declared the node dead or its path changed
	unreachable bool // the last poll failed
	removed     bool // the node is no longer a poll target
	client.Report
	lastResponse time.Time    // time of the last successful poll
	lastMisses   [2]time.Time // of the last two polls in which an attempt failed, the latest first
	nextPoll     time.Time    // earliest time of the next poll
}

// pollResult is a node's response to a poll, or the error if the poll failed.
type pollResult struct {
	node    id.Node
	address string
	urgent  bool
	started time.Time // of the last attempt
	missed  bool      // an attempt has failed
	client.Report
	err error
}

// route is a client for a remote drive, together with the address it connects to.
type route struct {
	address string
	drive   RemoteDrive
}

func (s *directoryState) run(ctx context.Context, metadata Metadata) {
	ctx, cancel := context.WithCancel(ctx)
	defer s.workers.Wait()
	defer cancel()
	s.workers.Go(func() { s.d.watchLayout(ctx, metadata, s.layouts) })
	var gossiped <-chan struct{}
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		if g := s.d.cfg.Gossip; g != nil && gossiped == nil {
			gossiped = g.Changed() // call before Members so that no change is missed
			s.members = g.Members()
			s.pollNodes(ctx)
			s.publish()
		}
		select {
		case <-ctx.Done():
			return
		case <-gossiped:
			gossiped = nil
			wait.Signal(s.d.refreshLayout)
		case l := <-s.layouts:
			s.layout = l
			s.publish()
		case a := <-s.pollResults:
			s.handlePollResult(a)
		case address := <-s.d.failures:
			s.searchPath(ctx, address)
		case result := <-s.pathResults:
			s.handlePathResult(ctx, result)
		case links := <-s.d.reports:
			s.recordLinks(links)
		case <-s.d.wake:
			s.publish()
		case <-tick.C:
			tick.Reset(wait.NextTick(s.currentPollInterval()))
			if g := s.d.cfg.Gossip; g != nil {
				s.members = g.Members() // a connection can admit a member without a gossip event
				g.SendBeacons()
			}
			s.testDirectPaths(ctx)
			s.pollNodes(ctx)
			s.publish()
		}
	}
}

// currentPollInterval returns the time between polls of a node. The interval grows with the number
// of nodes.
func (s *directoryState) currentPollInterval() time.Duration {
	return max(pollInterval, time.Duration(len(s.nodes))*time.Second/maxPollsPerSecond)
}

// pollNodes polls every storage node that is due for a poll and is not already being polled. If
// gossip has just declared a node dead, pollNodes polls that node immediately to confirm the
// failure. The node may still be alive if the network is dropping only gossip packets.
func (s *directoryState) pollNodes(ctx context.Context) {
	now := s.d.cfg.Now()
	targets := s.pollTargets()
	for n, t := range targets {
		p := s.nodes[n]
		if p == nil {
			p = &polledNode{unreachable: !t.gossipAlive}
			s.nodes[n] = p
		}
		p.removed = false
		if p.address != t.address {
			p.address, p.nextPoll = t.address, now
		}
		switch lost := p.gossipAlive && !t.gossipAlive; {
		case lost && !p.unreachable && !p.confirming:
			p.confirming = true
			s.startPoll(ctx, pollResult{node: n, address: p.address, urgent: true}, 1, pollTimeout/2)
		case t.gossipAlive && !p.gossipAlive:
			p.nextPoll = now
		}
		p.gossipAlive = t.gossipAlive
		if p.polling || now.Before(p.nextPoll) {
			continue
		}
		p.polling = true
		tries := 2
		if p.unreachable {
			tries = 1
		}
		s.startPoll(ctx, pollResult{node: n, address: p.address}, tries, pollTimeout)
	}
	for n, p := range s.nodes {
		if _, ok := targets[n]; ok {
			continue
		}
		if p.removed, p.unreachable = true, true; !p.polling && !p.confirming {
			delete(s.nodes, n) // s.last keeps the last status of its drives
		}
	}
}

// pollTarget is a node to be polled.
type pollTarget struct {
	address     string
	gossipAlive bool
}

// pollTargets returns the storage nodes known from gossip or the layout. It excludes nodes that
// recently announced their shutdown, because they must not be used even if they still respond.
func (s *directoryState) pollTargets() map[id.Node]pollTarget {
	all := map[id.Node]pollTarget{}
	if s.d.cfg.Poll == nil { // single-process mode; the layout may still list former nodes
		return all
	}
	if s.layout != nil {
		for _, n := range s.layout.Nodes {
			if name, err := id.FromBytes[id.Node](n.Id); err == nil && n.Storage && n.State != metapb.Node_GONE && n.PeerAddress != "" {
				all[name] = pollTarget{address: n.PeerAddress}
			}
		}
	}
	for _, m := range s.members {
		switch _, known := all[m.ID]; {
		case m.Left && s.d.cfg.Now().Sub(m.Since) < deadPollInterval:
			delete(all, m.ID)
		case m.Storage && m.PeerAddress != "" && (known || m.Alive):
			all[m.ID] = pollTarget{m.PeerAddress, m.Alive}
		}
	}
	delete(all, s.d.cfg.Self.ID)
	s.dropReplacedNodes(all)
	return all
}

// dropReplacedNodes removes the poll targets whose address now belongs to another node. This
// happens when a node's drives are wiped, because the node then restarts with a new ID. Its
// responses must not be attributed to the old ID.
func (s *directoryState) dropReplacedNodes(targets map[id.Node]pollTarget) {
	now, here := map[string]bool{}, s.d.cfg.Self.PeerAddress
	for _, t := range targets {
		now[t.address] = now[t.address] || t.gossipAlive
	}
	for n, t := range targets {
		if t.address == here || now[t.address] && !t.gossipAlive {
			delete(targets, n)
		}
	}
}

// startPoll polls a node in a new goroutine, making at most maxAttempts attempts.
func (s *directoryState) startPoll(ctx context.Context, result pollResult, maxAttempts int, timeout time.Duration) {
	s.workers.Go(func() {
		select {
		case s.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		defer func() { <-s.slots }()
		for try := 1; ; try++ {
			inner, cancel := context.WithTimeout(ctx, timeout)
			result.started = s.d.cfg.Now()
			result.Report, result.err = s.d.cfg.Poll(inner, result.address)
			if cancel(); result.err != nil {
				result.missed = true
				s.d.ReportFailure(result.address)
			}
			if result.err == nil || try == maxAttempts {
				break
			}
			select {
			case <-time.After(pollRetryDelay):
			case <-ctx.Done():
				return
			}
		}
		select {
		case s.pollResults <- result:
		case <-ctx.Done():
		}
	})
}

// handlePollResult updates a node's state with the result of a poll.
func (s *directoryState) handlePollResult(result pollResult) {
	p := s.nodes[result.node]
	if p == nil {
		return
	}
	now := s.d.cfg.Now()
	if result.missed {
		p.lastMisses = [2]time.Time{now, p.lastMisses[0]}
	}
	if result.urgent {
		p.confirming = false
	} else {
		p.polling = false
		// Poll again on the next tick, unless the poll failed and gossip also considers the node
		// dead.
		if p.nextPoll = now; result.err != nil && !p.gossipAlive {
			p.nextPoll = now.Add(deadPollInterval)
		}
	}
	// Ignore the result if it is stale. That is the case if, during the poll, the node was removed,
	// changed its address or path, or recovered.
	if p.removed || p.address != result.address || result.err != nil && (result.urgent && p.gossipAlive || s.hasSwitchedPath(p.address, result.started)) {
		return
	}
	if result.err != nil {
		if !p.unreachable {
			s.d.cfg.Logger.Warn("a node is unreachable", "node", result.node, "address", result.address, "error", result.err)
			p.unreachable = true
			s.publish()
		}
		return
	}
	if p.unreachable && !p.lastResponse.IsZero() {
		s.d.cfg.Logger.Info("a node is reachable again", "node", result.node, "address", result.address)
	}
	if len(result.Drives) > maxDrivesPerNode {
		result.Drives = result.Drives[:maxDrivesPerNode]
	}
	changed := p.unreachable || p.lastResponse.IsZero() || !sameDrives(p.Drives, result.Drives)
	p.unreachable, p.Report, p.lastResponse = false, result.Report, now
	s.recordLinks(result.Links)
	for _, st := range result.Drives {
		s.last[st.ID] = st
	}
	if changed { // otherwise the next tick publishes the update
		s.publish()
	}
}

// failedPoll reports whether the last poll of a node failed. It returns false for a node that has
// announced its shutdown, because such a node still finishes the writes in progress.
func (s *directoryState) failedPoll(n id.Node) bool {
	p := s.nodes[n]
	return p != nil && p.unreachable && !p.removed
}

// sameDrives reports whether two drive reports are equal, ignoring free space.
func sameDrives(a, b []node.Status) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].ID != b[i].ID || a[i].Out != b[i].Out || a[i].ReadOnly != b[i].ReadOnly || a[i].TotalBytes != b[i].TotalBytes {
			return false
		}
	}
	return true
}

// watchLayout reads the layout and sends it on the layouts channel. It does so every watchInterval
// and after each change notification.
func (d *Directory) watchLayout(ctx context.Context, metadata Metadata, layouts chan<- *metapb.ClusterLayout) {
	var last *metapb.ClusterLayout
	var term uint64
	var rereadAt time.Time
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.refreshLayout:
		case <-timer.C:
		}
		var known uint64
		if time.Now().Before(rereadAt) {
			known = last.GetVersion()
		}
		inner, cancel := context.WithTimeout(ctx, watchTimeout)
		a, err := metadata.Query(inner, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{KnownVersion: known}}})
		cancel()
		if err != nil {
			d.cfg.Logger.Debug("cannot read the cluster layout", "error", err)
		} else if l := a.GetLayout(); l != nil { // the version decreases if the system group is recovered
			if term, rereadAt = a.Term, time.Now().Add(rereadInterval); !proto.Equal(l, last) {
				last = proto.CloneOf(l)
				select {
				case layouts <- l:
				case <-ctx.Done():
					return
				}
			}
		} else if a.GetTerm() != term { // another history can have a different layout with the same version
			rereadAt = time.Time{}
			wait.Signal(d.refreshLayout)
		}
		timer.Reset(wait.NextTick(watchInterval))
		select {
		case <-time.After(minWatchInterval):
		case <-ctx.Done():
			return
		}
	}
}
