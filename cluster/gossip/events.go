package gossip

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/internal/id"
)

// events implements memberlist.EventDelegate. Its methods are called with memberlist's lock held,
// so they must not block or call back into memberlist.
type events Gossip

func (e *events) NotifyJoin(n *memberlist.Node)   { (*Gossip)(e).updateMember(n, true) }
func (e *events) NotifyUpdate(n *memberlist.Node) { (*Gossip)(e).updateMember(n, true) }
func (e *events) NotifyLeave(n *memberlist.Node)  { (*Gossip)(e).updateMember(n, false) }

// updateMember records a member's state and signals the change.
func (g *Gossip) updateMember(m *memberlist.Node, alive bool) {
	n, err := decodeNode(m.Meta)
	if err != nil || n.Cluster != g.cfg.Self.Cluster {
		return // already logged by NotifyAlive
	}
	left := n.leaving // memberlist does not distinguish leaving from dying
	alive, n.leaving = alive && !left, false
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.incarnations[m.Name]
	if s == nil {
		s = &incarnation{}
		if n.hasRoster {
			_, s.process, _ = strings.Cut(m.Name, "-")
		}
		g.incarnations[m.Name] = s
	}
	if s.Alive != alive || s.Since.IsZero() {
		s.Since = time.Now()
		if m.Name != g.name && !g.recordStateChange(n.ID, s.Since) {
			g.logMemberChange(m, n, alive, left)
		}
	}
	s.Node, s.Alive, s.Address, s.Left = n, alive, m.Address(), left
	if alive && n.ID != g.self.ID && !s.greeting && !g.isAdmitted(s) {
		s.greeting = true
		g.startGreeting(s)
	}
	g.pruneDeadMembers()
	g.signalChange()
}

func (g *Gossip) logMemberChange(m *memberlist.Node, n Node, alive, left bool) {
	switch {
	case alive:
		g.cfg.Logger.Info("a node joined", "node", n.ID, "name", n.Name, "address", m.Address())
	case left:
		g.cfg.Logger.Info("a node has left", "node", n.ID, "name", n.Name, "address", m.Address())
	default:
		g.cfg.Logger.Warn("a node is not responding to gossip probes", "node", n.ID, "name", n.Name, "address", m.Address())
	}
}

// pruneDeadMembers removes the entries left by a node's earlier runs once that node is alive again.
// If more than maxKnown entries remain, it also removes the member that has been dead the longest.
func (g *Gossip) pruneDeadMembers() {
	living := map[id.Node]bool{}
	for _, s := range g.incarnations {
		if s.Alive && (s.ID == g.self.ID || g.isAdmitted(s)) {
			living[s.ID] = true
		}
	}
	g.aliveCount.Store(int64(len(living)))
	var oldest string
	for name, s := range g.incarnations {
		switch {
		case s.Alive:
		case living[s.ID]:
			delete(g.incarnations, name)
		case oldest == "" || s.Since.Before(g.incarnations[oldest].Since):
			oldest = name
		}
	}
	if len(g.incarnations) > maxKnown && oldest != "" {
		delete(g.incarnations, oldest)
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
	n.leaving, n.hasRoster = g.leaving, g.cfg.Admission != nil
	b, err := n.encode() // already validated by Start and Update
	if err != nil {
		return nil
	}
	return b
}

// NotifyAlive rejects members of other clusters, regardless of which peer reported them.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	return (*Gossip)(d).validateMember(n)
}

// NotifyMerge rejects a join that involves members of another cluster, regardless of which side
// initiated it.
func (d *delegate) NotifyMerge(peers []*memberlist.Node) error {
	for _, n := range peers {
		if err := (*Gossip)(d).validateMember(n); err != nil {
			return err
		}
	}
	return nil
}

func (g *Gossip) validateMember(m *memberlist.Node) error {
	n, err := decodeNode(m.Meta)
	if err == nil && n.Cluster != g.cfg.Self.Cluster {
		err = fmt.Errorf("gossip: node %s at %s belongs to cluster %s, but this node belongs to %s", n.ID, m.Address(), n.Cluster, g.cfg.Self.Cluster)
	}
	if err != nil && g.logLimiter.allow("admit "+m.Address(), time.Now()) {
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
	messageLayoutChanged = 1
	// messageBeacon shows that UDP packets arrive. The payload is the sender's member name.
	messageBeacon  = 2
	maxMessageSize = 128
)

// layoutBroadcast is a queued messageLayoutChanged message.
type layoutBroadcast struct {
	from    string
	payload []byte
}

func (b layoutBroadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(layoutBroadcast)
	return ok && o.from == b.from
}
func (b layoutBroadcast) Message() []byte { return b.payload }
func (b layoutBroadcast) Finished()       {}

// NotifyLayoutChanged announces a layout change to all nodes. Delivery is best effort.
func (g *Gossip) NotifyLayoutChanged() {
	g.mu.Lock()
	g.layoutSeq++
	text := append([]byte{messageLayoutChanged}, g.name...)
	text = binary.BigEndian.AppendUint64(text, g.layoutSeq)
	g.relayOnce(text)
	g.mu.Unlock()
	// In a small cluster, gossip occasionally misses a node, so also send the message to each node
	// directly. This is cheap when there are few nodes.
	members := g.list.Members()
	for _, n := range members[:min(len(members), maxDirectSends)] {
		if n.Name != g.name {
			_ = g.list.SendBestEffort(n, text)
		}
	}
}

// maxDirectSends is the maximum number of nodes that are notified of a layout change directly.
const maxDirectSends = 64

// relayOnce queues msg for broadcast unless the same message was seen recently. It reports whether
// msg was new. g.mu must be held.
func (g *Gossip) relayOnce(msg []byte) bool {
	for _, h := range g.recentMessages {
		if h == string(msg) {
			return false
		}
	}
	g.recentMessages[g.nextRecent%maxRecentMessages] = string(msg)
	g.nextRecent++
	g.broadcasts.QueueBroadcast(layoutBroadcast{from: string(msg[:len(msg)-8]), payload: msg})
	return true
}

// NotifyMsg handles an application message.
func (d *delegate) NotifyMsg(b []byte) {
	g := (*Gossip)(d)
	if len(b) < 1+8 || len(b) > maxMessageSize {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch b[0] { // other messages come from a newer release
	case messageLayoutChanged:
		if g.relayOnce(append([]byte(nil), b...)) {
			g.signalChange()
		}
	case messageBeacon:
		if s := g.incarnations[string(b[1:])]; s != nil {
			s.LastBeacon = time.Now()
		}
	}
}

// SendBeacons sends one UDP packet to every member that has not left. A beacon needs no response
// and is never forwarded, so unlike a probe it tests one direction of one link.
func (g *Gossip) SendBeacons() {
	var to []memberlist.Address
	g.mu.Lock()
	for name, s := range g.incarnations {
		if s.ID != g.self.ID && !s.Left && (s.Alive || s.Storage) {
			to = append(to, memberlist.Address{Addr: s.Address, Name: name})
		}
	}
	g.mu.Unlock()
	for _, address := range to {
		_ = g.list.SendToAddress(address, append([]byte{messageBeacon}, g.name...))
	}
}

func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return (*Gossip)(d).broadcasts.GetBroadcasts(overhead, limit)
}
