package gossip

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/internal/id"
)

// events implements memberlist.EventDelegate. memberlist holds its lock during these calls, so they
// must not block or call back into it.
type events Gossip

func (e *events) NotifyJoin(n *memberlist.Node)   { (*Gossip)(e).see(n, true) }
func (e *events) NotifyUpdate(n *memberlist.Node) { (*Gossip)(e).see(n, true) }
func (e *events) NotifyLeave(n *memberlist.Node)  { (*Gossip)(e).see(n, false) }

// updateMember records a member's state and signals the change.
func (g *Gossip) see(m *memberlist.Node, alive bool) {
	n, err := decode(m.Meta)
	if err != nil || n.Cluster != g.cfg.Self.Cluster {
		return // already logged by NotifyAlive
	}
	left := n.leaving // memberlist does not distinguish leaving from dying
	alive, n.leaving = alive && !left, false
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.starts[m.Name]
	if s == nil {
		s = &start{}
		g.starts[m.Name] = s
	}
	if s.Alive != alive || s.Since.IsZero() {
		s.Since = time.Now()
		if m.Name != g.name && !g.flapping(n.ID, s.Since) {
			g.say(m, n, alive, left)
		}
	}
	s.Node, s.Alive, s.Address, s.Left = n, alive, m.Address(), left
	g.forget()
	g.tell()
}

func (g *Gossip) say(m *memberlist.Node, n Node, alive, left bool) {
	switch {
	case alive:
		g.cfg.Logger.Info("a node joined", "node", n.ID, "name", n.Name, "address", m.Address())
	case left:
		g.cfg.Logger.Info("a node has left", "node", n.ID, "name", n.Name, "address", m.Address())
	default:
		g.cfg.Logger.Warn("a node does not respond to gossip", "node", n.ID, "name", n.Name, "address", m.Address())
	}
}

// pruneDeadMembers drops the dead incarnations of nodes that are alive. If more than maxKnown
// entries remain, it also drops the one that has been dead the longest.
func (g *Gossip) forget() {
	living := map[id.Node]bool{}
	for _, s := range g.starts {
		if s.Alive {
			living[s.ID] = true
		}
	}
	g.living.Store(int64(len(living)))
	var oldest string
	for name, s := range g.starts {
		switch {
		case s.Alive:
		case living[s.ID]:
			delete(g.starts, name)
		case oldest == "" || s.Since.Before(g.starts[oldest].Since):
			oldest = name
		}
	}
	if len(g.starts) > maxKnown && oldest != "" {
		delete(g.starts, oldest)
	}
}

// delegate implements memberlist's Delegate, AliveDelegate and MergeDelegate interfaces.
type delegate Gossip

// NodeMeta returns this node's encoded metadata.
func (d *delegate) NodeMeta(int) []byte {
	g := (*Gossip)(d)
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.self
	n.leaving = g.leaving
	b, err := n.encode() // already validated by Start and Update
	if err != nil {
		return nil
	}
	return b
}

// NotifyAlive rejects members of other clusters, regardless of which peer reported them.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	return (*Gossip)(d).admit(n)
}

// NotifyMerge rejects a join, in either direction, with members of another cluster.
func (d *delegate) NotifyMerge(peers []*memberlist.Node) error {
	for _, n := range peers {
		if err := (*Gossip)(d).admit(n); err != nil {
			return err
		}
	}
	return nil
}

func (g *Gossip) admit(m *memberlist.Node) error {
	n, err := decode(m.Meta)
	if err == nil && n.Cluster != g.cfg.Self.Cluster {
		err = fmt.Errorf("gossip: node %s at %s belongs to cluster %s, but this node belongs to %s", n.ID, m.Address(), n.Cluster, g.cfg.Self.Cluster)
	}
	if err != nil && g.limited.allow("admit "+m.Address(), time.Now()) {
		g.cfg.Logger.Warn("rejected a node", "address", m.Address(), "error", err)
	}
	return err
}

func (d *delegate) LocalState(bool) []byte        { return nil }
func (d *delegate) MergeRemoteState([]byte, bool) {}

// Application messages sent over memberlist. The first byte is the message type.
const (
	// messageLayoutChanged announces a layout change. The payload is the sender's member name
	// followed by a uint64 sequence number for deduplication.
	messageNudge = 1
	maxNudge     = 128
)

// layoutBroadcast is a queued messageLayoutChanged message.
type nudge struct {
	from string
	text []byte
}

func (n nudge) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(nudge)
	return ok && o.from == n.from
}
func (n nudge) Message() []byte { return n.text }
func (n nudge) Finished()       {}

// NotifyLayoutChanged announces a layout change to all nodes. Delivery is best effort.
func (g *Gossip) Nudge() {
	g.mu.Lock()
	g.nudged++
	text := append([]byte{messageNudge}, g.name...)
	text = binary.BigEndian.AppendUint64(text, g.nudged)
	g.pass(text)
	g.mu.Unlock()
	// Gossip occasionally misses a node in a small cluster, where sending a packet to every node is
	// cheap.
	members := g.list.Members()
	for _, n := range members[:min(len(members), maxDirect)] {
		if n.Name != g.name {
			_ = g.list.SendBestEffort(n, text)
		}
	}
}

// maxDirectSends is the maximum number of nodes that are notified of a layout change directly.
const maxDirect = 64

// relayOnce queues msg for broadcast unless it was seen recently, and reports whether it was new.
// g.mu must be held.
func (g *Gossip) pass(text []byte) bool {
	for _, h := range g.heard {
		if h == string(text) {
			return false
		}
	}
	g.heard[g.heardAt%heardNudges] = string(text)
	g.heardAt++
	g.nudges.QueueBroadcast(nudge{from: string(text[:len(text)-8]), text: text})
	return true
}

// NotifyMsg handles an application message.
func (d *delegate) NotifyMsg(b []byte) {
	g := (*Gossip)(d)
	if len(b) < 1+8 || len(b) > maxNudge || b[0] != messageNudge {
		return // unknown message, probably from a newer release
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pass(append([]byte(nil), b...)) {
		g.tell()
	}
}

func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return (*Gossip)(d).nudges.GetBroadcasts(overhead, limit)
}
