package cluster

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/nodepb"
)

// LinkFault specifies which packets a broken link loses. The values appear in JSON output.
type LinkFault string

// Faults of links.
const (
	LosesAll          LinkFault = "all"
	LosesTCP          LinkFault = "tcp"           // connections fail, but UDP packets arrive
	LosesLargePackets LinkFault = "large-packets" // in either direction
	LosesUDP          LinkFault = "udp"
	// Unstable is the fault of a link that flaps, or has just been repaired.
	Unstable LinkFault = "unstable"
)

// LinkView describes one direction of a broken link between two running nodes.
type LinkView struct {
	From, To id.Node
	Fault    LinkFault
	// Relay is the node that forwards the connections from From to To, or zero.
	Relay id.Node
	// Unreachable is set if From has no path to To.
	Unreachable bool
}

// linkReport holds the broken links of one node, as last received from it.
type linkReport struct {
	broken []*nodepb.Link
	run    int64 // see nodepb.Links.StartedNs
	// The reports of this run have arrived without a gap from first to last.
	first, last time.Time
}

// link returns the entry for a peer, or nil if the link to the peer works.
func (r linkReport) link(peer id.Node) *nodepb.Link {
	for _, l := range r.broken {
		if bytes.Equal(l.Peer, peer[:]) {
			return l
		}
	}
	return nil
}

// isCut reports whether direct connections fail on the link, which may be nil.
func isCut(l *nodepb.Link) bool { return l.GetUnreachable() || len(l.GetRelay()) > 0 }

// nodePair identifies one direction of a link.
type nodePair struct{ from, to id.Node }

// These periods are multiples of the poll interval.
const (
	// reportTTLPolls is how long a node counts as running after its last report.
	reportTTLPolls = 3
	// faultDelayPolls is how long a running node must be unreachable, or its beacons missing,
	// before the link counts as broken. It exceeds reportTTLPolls, so that a node that stops is not
	// reported.
	faultDelayPolls = 4
)

// ExchangeLinks records the links that another node has sent with its poll, and returns this node's
// links. It does not block.
func (d *Directory) ExchangeLinks(theirs *nodepb.Links) *nodepb.Links {
	d.incomingPolls.Add(1)
	select {
	case d.reports <- theirs:
	default: // the next poll repeats them
	}
	return d.Links()
}

// Links returns this node's broken links. The caller must not modify them.
func (d *Directory) Links() *nodepb.Links { return d.latest.Load().links }

// recordLinks stores a node's report. The next snapshot includes it.
func (s *directoryState) recordLinks(links *nodepb.Links) {
	n, err := id.FromBytes[id.Node](links.GetNode())
	if err != nil || n == s.d.cfg.Self.ID {
		return
	}
	now := s.d.cfg.Now()
	r, ok := s.freshReport(n)
	if !ok || r.run != links.GetStartedNs() {
		r.run, r.first = links.GetStartedNs(), now
	}
	r.broken, r.last = links.GetBroken(), now
	s.reports[n] = r
	if p := s.nodes[n]; p != nil {
		p.nextPoll = now // the node is running, whatever gossip reports
	}
}

// freshReport returns the report of a node that is known to be running.
func (s *directoryState) freshReport(n id.Node) (linkReport, bool) {
	r, ok := s.reports[n]
	if ok && s.d.cfg.Now().Sub(r.last) > reportTTLPolls*s.currentPollInterval() {
		delete(s.reports, n)
		return linkReport{}, false
	}
	return r, ok
}

// ownLinks returns the links from this node that do not work normally.
func (s *directoryState) ownLinks(v *View) *nodepb.Links {
	self := s.d.cfg.Self.ID
	own, lastBeacon := &nodepb.Links{Node: self[:], StartedNs: s.started.UnixNano()}, map[id.Node]time.Time{}
	for _, m := range s.members {
		// After a restart, the last report may still come from the previous run.
		if lastBeacon[m.ID] = m.LastBeacon; m.LastBeacon.IsZero() && m.Since.After(s.reports[m.ID].last) {
			lastBeacon[m.ID] = m.Since
		}
	}
	delay := faultDelayPolls * s.currentPollInterval()
	for i := range v.Nodes {
		n := &v.Nodes[i]
		path := s.pathTo(n.PeerAddress)
		l := &nodepb.Link{Peer: n.ID[:], Unreachable: !n.Alive && n.Storage, Small: n.Alive && path.Small, Unstable: s.isUnstable(n.PeerAddress)}
		if n.Alive && path.Relay != "" {
			if relay := v.nodeAt(path.Relay); relay != nil {
				l.Relay = relay.ID[:]
			}
		}
		if r, ok := s.freshReport(n.ID); ok {
			l.NoUdp = r.last.Sub(r.first) > delay && r.last.Sub(lastBeacon[n.ID]) > delay
		}
		if p := s.nodes[n.ID]; p != nil {
			l.MissedPoll = s.isRecent(p.lastMisses[0])
		}
		if !n.Local && (isCut(l) || l.Small || l.NoUdp || l.MissedPoll) {
			own.Broken = append(own.Broken, l)
		}
	}
	return own
}

// linkViews combines the reports of all running nodes, and returns the broken links in a fixed
// order.
func (s *directoryState) linkViews(own *nodepb.Links) []LinkView {
	reports := map[id.Node]linkReport{s.d.cfg.Self.ID: {broken: own.Broken}}
	for n := range s.reports {
		if r, ok := s.freshReport(n); ok {
			reports[n] = r
		}
	}
	for _, m := range s.members {
		if m.Left { // the node polls until it has stopped, but is no longer polled
			delete(reports, m.ID)
		}
	}
	now, since := s.d.cfg.Now(), map[nodePair]time.Time{}
	links := map[nodePair]LinkView{}
	for from, report := range reports {
		for _, l := range report.broken {
			to, _ := id.FromBytes[id.Node](l.Peer)
			pair, view := nodePair{from, to}, LinkView{From: from, To: to, Fault: LosesTCP}
			view.Relay, _ = id.FromBytes[id.Node](l.Relay)
			if target, running := reports[to]; running && l.Unreachable {
				since[pair] = cmp.Or(s.unreachableSince[pair], now)
				view.Unreachable = min(now.Sub(since[pair]), now.Sub(target.first)) >= faultDelayPolls*s.currentPollInterval()
			}
			if l.Unstable {
				view.Fault = Unstable
			} else if l.Small {
				view.Fault = LosesLargePackets
			}
			if l.Small || len(l.Relay) > 0 || view.Unreachable {
				links[pair] = view
			}
		}
	}
	s.unreachableSince = since
	return addUDPFaults(links, reports)
}

// addUDPFaults completes the faults of connections with the missing beacons, and returns the
// result. If all packets are lost in only one direction, connections fail in both, and only that
// one is returned.
func addUDPFaults(links map[nodePair]LinkView, reports map[id.Node]linkReport) (all []LinkView) {
	for to, report := range reports {
		for _, l := range report.broken {
			from, _ := id.FromBytes[id.Node](l.Peer)
			switch view, found := links[nodePair{from, to}]; {
			case !l.NoUdp || view.Fault == Unstable:
			case found && view.Fault == LosesTCP:
				view.Fault = LosesAll
				links[nodePair{from, to}] = view
			default:
				all = append(all, LinkView{From: from, To: to, Fault: LosesUDP})
			}
		}
	}
	for pair, view := range links {
		if view.Fault != LosesTCP || view.Unreachable || links[nodePair{pair.to, pair.from}].Fault != LosesAll {
			all = append(all, view)
		}
	}
	slices.SortFunc(all, func(a, b LinkView) int {
		return cmp.Or(bytes.Compare(a.From[:], b.From[:]), bytes.Compare(a.To[:], b.To[:]), cmp.Compare(a.Fault, b.Fault))
	})
	return all
}

// isShutOut returns the value of View.ShutOut. Once set, it is cleared only after a poll has
// arrived, because a peer that restarts needs some time to report the link again.
func (s *directoryState) isShutOut(v *View) bool {
	polls := s.d.incomingPolls.Load()
	if v.noPeerReaches(s.d.cfg.Self.ID) {
		s.pollsAtShutOut = polls
		return true
	}
	return s.previous != nil && s.previous.view.ShutOut && polls == s.pollsAtShutOut
}

// noPeerReaches reports whether this node reaches other storage nodes, but none of them reaches it.
func (v *View) noPeerReaches(self id.Node) bool {
	peers := 0
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Storage && n.Alive && !n.Local {
			if !slices.ContainsFunc(v.Links, func(l LinkView) bool { return l.From == n.ID && l.To == self && l.Unreachable }) {
				return false
			}
			peers++
		}
	}
	return peers > 0
}

// missedNodes returns the number of storage nodes that this node cannot reach, but one of its
// reachable peers can. It returns 0 at first, because the nodes notice a failure or a return at
// different times.
func (s *directoryState) missedNodes(v *View) (missed int) {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Alive || !n.Storage || !s.failedPoll(n.ID) {
			continue
		}
		for peer, p := range s.nodes {
			if r, ok := s.freshReport(peer); ok && !p.unreachable && !r.link(n.ID).GetUnreachable() {
				missed++
				break
			}
		}
	}
	now := s.d.cfg.Now()
	if missed == 0 {
		s.noneMissedAt = now
	}
	if now.Sub(s.noneMissedAt) <= faultDelayPolls*s.currentPollInterval() {
		return 0
	}
	return missed
}
