package cluster

import (
	"context"
	"sync"
	"time"

	"holdfast/cluster/gossip"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/proto/metapb"
)

// directoryState holds the inputs from which views are built. It is owned by a single goroutine.
type state struct {
	d        *Directory
	started  time.Time
	layout   *metapb.ClusterLayout // nil until the first successful read
	members  []gossip.Member
	nodes    map[id.Node]*polled
	last     map[id.Drive]node.Status // latest status of every drive ever reported
	routed   map[id.Drive]route
	previous *snapshot

	answers chan answer
	layouts chan *metapb.ClusterLayout
	slots   chan struct{} // limits concurrent polls
	asking  sync.WaitGroup
}

// polledNode holds the polling state of a storage node.
type polled struct {
	address  string
	gossiped bool // gossip considers the node alive
	busy     bool // a regular poll is in flight
	doubted  bool // an urgent poll is in flight because gossip declared the node dead
	silent   bool // the last poll failed
	gone     bool // the node is no longer a poll target
	client.Report
	at   time.Time // time of the last successful poll
	next time.Time // earliest time of the next poll
}

// pollResult is a node's response to a poll, or the error if the poll failed.
type answer struct {
	node    id.Node
	address string
	hasty   bool
	client.Report
	err error
}

// route is a client for a remote drive, together with the address it connects to.
type route struct {
	address string
	drive   RemoteDrive
}

func (s *state) run(ctx context.Context, metadata Metadata) {
	ctx, cancel := context.WithCancel(ctx)
	defer s.asking.Wait()
	defer cancel()
	s.asking.Go(func() { s.d.watch(ctx, metadata, s.layouts) })
	var gossiped <-chan struct{}
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		if g := s.d.cfg.Gossip; g != nil && gossiped == nil {
			gossiped = g.Changed() // call before Members so that no change is missed
			s.members = g.Members()
			s.poll(ctx)
			s.publish()
		}
		select {
		case <-ctx.Done():
			return
		case <-gossiped:
			gossiped = nil
			beat.Poke(s.d.nudged)
		case l := <-s.layouts:
			s.layout = l
			s.publish()
		case a := <-s.answers:
			s.take(a)
		case <-s.d.wake:
			s.publish()
		case <-tick.C:
			tick.Reset(beat.In(s.interval()))
			s.poll(ctx)
			s.publish()
		}
	}
}

// interval returns the time between polls of a node, which grows with the number of nodes.
func (s *state) interval() time.Duration {
	return max(pollInterval, time.Duration(len(s.nodes))*time.Second/maxPollsPerSecond)
}

// pollNodes polls every storage node that is due and has no poll in flight. A node that gossip has
// just declared dead is polled immediately. Gossip alone is not trusted, because only its packets
// may be getting lost.
func (s *state) poll(ctx context.Context) {
	now := s.d.cfg.Now()
	targets := s.targets()
	for n, t := range targets {
		p := s.nodes[n]
		if p == nil {
			p = &polled{silent: !t.gossiped}
			s.nodes[n] = p
		}
		p.gone = false
		if p.address != t.address {
			p.address, p.next = t.address, now
		}
		switch lost := p.gossiped && !t.gossiped; {
		case lost && !p.silent && !p.doubted:
			p.doubted = true
			s.ask(ctx, answer{node: n, address: p.address, hasty: true}, 1, pollTimeout/2)
		case t.gossiped && !p.gossiped:
			p.next = now
		}
		p.gossiped = t.gossiped
		if p.busy || now.Before(p.next) {
			continue
		}
		p.busy = true
		tries := 2
		if p.silent {
			tries = 1
		}
		s.ask(ctx, answer{node: n, address: p.address}, tries, pollTimeout)
	}
	for n, p := range s.nodes {
		if _, ok := targets[n]; ok {
			continue
		}
		if p.gone, p.silent = true, true; !p.busy && !p.doubted {
			delete(s.nodes, n) // s.last keeps the last status of its drives
		}
	}
}

// pollTarget is a node to be polled.
type target struct {
	address  string
	gossiped bool
}

// pollTargets returns the storage nodes known from gossip or the layout. It excludes nodes that
// recently announced their shutdown, which may still respond but must not be used.
func (s *state) targets() map[id.Node]target {
	all := map[id.Node]target{}
	if s.d.cfg.Ask == nil { // single-process mode; the layout may still list former nodes
		return all
	}
	if s.layout != nil {
		for _, n := range s.layout.Nodes {
			if name, err := id.FromBytes[id.Node](n.Id); err == nil && n.Storage && n.State != metapb.Node_GONE && n.PeerAddress != "" {
				all[name] = target{address: n.PeerAddress}
			}
		}
	}
	for _, m := range s.members {
		switch _, known := all[m.ID]; {
		case m.Left && s.d.cfg.Now().Sub(m.Since) < lostInterval:
			delete(all, m.ID)
		case m.Storage && m.PeerAddress != "" && (known || m.Alive):
			all[m.ID] = target{m.PeerAddress, m.Alive}
		}
	}
	delete(all, s.d.cfg.Self.ID)
	s.dropFormer(all)
	return all
}

// dropReplacedNodes removes targets whose address now belongs to another node. A wiped node
// restarts with a new ID, and its responses must not be attributed to the old one.
func (s *state) dropFormer(all map[id.Node]target) {
	now, here := map[string]bool{}, s.d.cfg.Self.PeerAddress
	for _, t := range all {
		now[t.address] = now[t.address] || t.gossiped
	}
	for n, t := range all {
		if t.address == here || now[t.address] && !t.gossiped {
			delete(all, n)
		}
	}
}

// startPoll polls a node in a new goroutine, making at most maxAttempts attempts.
func (s *state) ask(ctx context.Context, a answer, tries int, timeout time.Duration) {
	s.asking.Go(func() {
		select {
		case s.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		defer func() { <-s.slots }()
		for try := 1; ; try++ {
			inner, cancel := context.WithTimeout(ctx, timeout)
			a.Report, a.err = s.d.cfg.Ask(inner, a.address)
			cancel()
			if a.err == nil || try == tries {
				break
			}
			select {
			case <-time.After(pollAgain):
			case <-ctx.Done():
				return
			}
		}
		select {
		case s.answers <- a:
		case <-ctx.Done():
		}
	})
}

// handlePollResult updates a node's state with the result of a poll.
func (s *state) take(a answer) {
	p := s.nodes[a.node]
	if p == nil {
		return
	}
	now := s.d.cfg.Now()
	if a.hasty {
		p.doubted = false
	} else {
		p.busy = false
		// Nodes are polled on every tick, or less often if both the poll and gossip failed.
		if p.next = now; a.err != nil && !p.gossiped {
			p.next = now.Add(lostInterval)
		}
	}
	// stale result: the node moved or recovered during the poll
	if p.gone || p.address != a.address || a.err != nil && a.hasty && p.gossiped {
		return
	}
	if a.err != nil {
		if !p.silent {
			s.d.cfg.Logger.Warn("a node is unreachable", "node", a.node, "address", a.address, "error", a.err)
			p.silent = true
			s.publish()
		}
		return
	}
	if p.silent && !p.at.IsZero() {
		s.d.cfg.Logger.Info("a node is reachable again", "node", a.node, "address", a.address)
	}
	if len(a.Drives) > maxDrivesOfNode {
		a.Drives = a.Drives[:maxDrivesOfNode]
	}
	changed := p.silent || p.at.IsZero() || !sameDrives(p.Drives, a.Drives)
	p.silent, p.Report, p.at = false, a.Report, now
	for _, st := range a.Drives {
		s.last[st.ID] = st
	}
	if changed { // otherwise the next tick publishes the update
		s.publish()
	}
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

// watchLayout reads the layout every watchInterval and after each change notification, and sends it
// to layouts.
func (d *Directory) watch(ctx context.Context, metadata Metadata, layouts chan<- *metapb.ClusterLayout) {
	var known uint64
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.nudged:
		case <-timer.C:
		}
		inner, cancel := context.WithTimeout(ctx, watchTimeout)
		a, err := metadata.Ask(inner, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{KnownVersion: known}}})
		cancel()
		if err != nil {
			d.cfg.Logger.Debug("cannot read the cluster layout", "error", err)
		} else if l := a.GetLayout(); l != nil && l.Version >= known {
			known = l.Version
			select {
			case layouts <- l:
			case <-ctx.Done():
				return
			}
		}
		timer.Reset(beat.In(watchInterval))
		select {
		case <-time.After(watchPause):
		case <-ctx.Done():
			return
		}
	}
}
