package cluster

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/cluster/gossip"
	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/meta/wire"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// driveClaim records a node's report that it has a particular drive.
type driveClaim struct {
	node   id.Node
	status node.Status
	local  node.Drive
}

// publish builds and stores a new snapshot, updates the routes, and wakes goroutines that are
// waiting for a change.
func (s *directoryState) publish() {
	next := s.buildSnapshot()
	old := s.previous
	if !snapshotsDiffer(old, next) {
		next.changed = old.changed
	}
	s.previous = next
	s.d.latest.Store(next)
	if next.changed != old.changed {
		close(old.changed)
	}
}

// buildSnapshot returns a snapshot of the current state.
func (s *directoryState) buildSnapshot() *snapshot {
	v := &View{Settings: &metapb.Settings{}}
	if l := s.layout; l != nil {
		v.Version = l.Version
		v.SetCluster(l.Cluster)
		if l.Settings != nil {
			v.Settings = l.Settings
		}
	}
	v.Nodes = s.nodeViews()
	nodes := make(map[id.Node]*NodeView, len(v.Nodes))
	for i := range v.Nodes {
		nodes[v.Nodes[i].ID] = &v.Nodes[i]
	}
	links := s.ownLinks(v)
	v.Links, v.MissedNodes = s.linkViews(links), s.missedNodes(v)
	v.ShutOut = s.isShutOut(v)
	claims := s.resolveClaims(nodes)
	v.Drives = s.driveViews(nodes, claims, v.ShutOut)
	v.hasMetadataDrive = slices.ContainsFunc(v.Drives, func(d DriveView) bool { return d.Metadata && d.Alive && d.State == metapb.Drive_ACTIVE })
	next := &snapshot{view: v, links: links, changed: make(chan struct{}), remoteOwner: map[id.Drive]id.Node{}}
	for n, p := range s.nodes {
		if nodes[n] != nil && nodes[n].Alive {
			for _, st := range p.Drives {
				next.remoteOwner[st.ID] = n
			}
			if !p.Clock.IsZero() {
				next.clocks = append(next.clocks, clockSample{p.Clock, p.lastResponse})
			}
		}
	}
	s.setCandidates(next, nodes, claims)
	s.setAddresses(next, nodes, claims)
	return next
}

// nodeViews returns a view of each node that is known from the layout or from gossip, sorted by ID.
func (s *directoryState) nodeViews() []NodeView {
	self := s.d.cfg.Self
	all := map[id.Node]NodeView{self.ID: nodeViewFromGossip(self)}
	if s.layout != nil {
		for _, n := range s.layout.Nodes {
			name, err := id.FromBytes[id.Node](n.Id)
			if err != nil {
				continue
			}
			all[name] = NewNodeView(name, n)
		}
	}
	for _, m := range s.members {
		n, known := all[m.ID]
		switch {
		case m.ID == self.ID, !known && !m.Alive:
			continue
		case !known:
			n = nodeViewFromGossip(m.Node)
		case m.Alive: // a live node advertises more recent addresses than the layout has
			n.PeerAddress, n.S3Address = m.PeerAddress, m.S3Address
			n.Program.Version, n.Program.Levels = m.Version, m.Levels
		}
		n.Alive = m.Alive
		all[m.ID] = n
	}
	for name, p := range s.nodes { // poll results, including failures, override gossip
		if n, ok := all[name]; ok && (p.unreachable || !p.lastResponse.IsZero()) {
			n.Alive = !p.unreachable
			all[name] = n
		}
	}
	me := all[self.ID]
	me.Local, me.Alive, me.PeerAddress, me.S3Address = true, true, self.PeerAddress, self.S3Address
	me.Program.Version, me.Program.Levels = self.Version, self.Levels
	all[self.ID] = me
	views := make([]NodeView, 0, len(all))
	for _, n := range all {
		views = append(views, n)
	}
	slices.SortFunc(views, func(a, b NodeView) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	s.setLivenessTimes(views)
	return views
}

// NewNodeView converts a node record from the layout to a NodeView.
func NewNodeView(nodeID id.Node, record *metapb.Node) NodeView {
	v := NodeView{ID: nodeID, Name: record.Name, Zone: record.Zone, PeerAddress: record.PeerAddress, S3Address: record.S3Address, Storage: record.Storage, State: record.State, Removed: record.Removed,
		Program: Program{Version: record.Version, Levels: fsm.NodeLevels(record)}}
	if record.ReplacedMs != 0 {
		v.Program.Replaced = time.UnixMilli(record.ReplacedMs)
	}
	return v
}

func nodeViewFromGossip(n gossip.Node) NodeView {
	return NodeView{ID: n.ID, Name: n.Name, Zone: n.Zone, PeerAddress: n.PeerAddress, S3Address: n.S3Address, Storage: n.Storage,
		Program: Program{Version: n.Version, Levels: n.Levels}}
}

// setLivenessTimes sets each view's Since field to the time its Alive field last changed.
func (s *directoryState) setLivenessTimes(views []NodeView) {
	old := map[id.Node]NodeView{}
	if s.previous != nil {
		for _, n := range s.previous.view.Nodes {
			old[n.ID] = n
		}
	}
	now := s.d.cfg.Now()
	for i := range views {
		n := &views[i]
		switch prev, ok := old[n.ID]; {
		case ok && prev.Alive == n.Alive:
			n.Since = prev.Since
		case !ok && !n.Alive: // never seen alive
			n.Since = s.started
		default:
			n.Since = now
		}
	}
}

// resolveClaims maps each drive to the node that it is attached to. If several nodes report the
// same drive, the order of preference is:
//
//  1. the local node;
//  2. a live node;
//  3. the node recorded in the layout;
//  4. the node with the most recent report.
func (s *directoryState) resolveClaims(nodes map[id.Node]*NodeView) map[id.Drive]driveClaim {
	layoutOwner := map[id.Drive]id.Node{}
	if s.layout != nil {
		for _, d := range s.layout.Drives {
			if drive, err := id.FromBytes[id.Drive](d.Id); err == nil {
				layoutOwner[drive], _ = id.FromBytes[id.Node](d.Node)
			}
		}
	}
	claims := map[id.Drive]driveClaim{}
	better := func(drive id.Drive, a, b id.Node) bool {
		if x, y := nodes[a] != nil && nodes[a].Alive, nodes[b] != nil && nodes[b].Alive; x != y {
			return x
		}
		if x, y := layoutOwner[drive] == a, layoutOwner[drive] == b; x != y {
			return x
		}
		return s.nodes[a].lastResponse.After(s.nodes[b].lastResponse)
	}
	for n, p := range s.nodes {
		for _, st := range p.Drives {
			if old, ok := claims[st.ID]; !ok || better(st.ID, n, old.node) {
				claims[st.ID] = driveClaim{node: n, status: st}
			}
		}
	}
	for _, drive := range s.d.localDrives() {
		st := drive.Status()
		claims[st.ID] = driveClaim{node: s.d.cfg.Self.ID, status: st, local: drive}
		if s.last != nil {
			s.last[st.ID] = st
		}
	}
	return claims
}

// driveViews returns the drives in the layout, sorted by ID.
func (s *directoryState) driveViews(nodes map[id.Node]*NodeView, claims map[id.Drive]driveClaim, shutOut bool) []DriveView {
	if s.layout == nil {
		return nil
	}
	old := map[id.Drive]*DriveView{}
	if s.previous != nil {
		for i := range s.previous.view.Drives {
			old[s.previous.view.Drives[i].ID] = &s.previous.view.Drives[i]
		}
	}
	now := s.d.cfg.Now()
	views := make([]DriveView, 0, len(s.layout.Drives))
	for _, d := range s.layout.Drives {
		name, err := id.FromBytes[id.Drive](d.Id)
		if err != nil {
			continue
		}
		v := DriveView{ID: name, Zone: d.Zone, State: d.State, Removed: d.Removed, Metadata: d.Metadata, Changed: time.UnixMilli(d.SinceMs), CapacityBytes: int64(d.CapacityBytes), Status: s.last[name]}
		v.Node, _ = id.FromBytes[id.Node](d.Node)
		if c, ok := claims[name]; ok {
			v.Node, v.Status, v.Local = c.node, c.status, c.local != nil
			v.Alive = !c.status.Out && nodes[c.node] != nil && nodes[c.node].Alive && !(v.Local && shutOut)
		} else { // the node started without this drive, so any earlier failure reason is stale
			v.Status.Out, v.Status.ReadOnly, v.Status.Reason = false, false, ""
		}
		if n := nodes[v.Node]; n != nil {
			v.Zone = n.Zone
		}
		if v.Status.ID.IsZero() {
			v.Status = node.Status{ID: name, Path: d.Path, TotalBytes: int64(d.CapacityBytes)}
		}
		if v.CapacityBytes == 0 { // older releases did not record the capacity
			v.CapacityBytes = v.Status.TotalBytes
		}
		switch prev := old[name]; {
		case prev != nil && prev.Alive == v.Alive:
			v.Since = prev.Since
		case prev == nil && !v.Alive:
			v.Since = s.started
		default:
			v.Since = now
		}
		views = append(views, v)
	}
	slices.SortFunc(views, func(a, b DriveView) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return views
}

// setCandidates fills in the snapshot's placement candidates.
func (s *directoryState) setCandidates(next *snapshot, nodes map[id.Node]*NodeView, claims map[id.Drive]driveClaim) {
	next.candidates = next.view.Candidates()
	at := 0
	for i := range next.view.Drives {
		d := &next.view.Drives[i]
		next.full = next.full || d.Alive && d.Status.ReadOnly
		if at == len(next.candidates) || next.candidates[at].ID != d.ID {
			continue
		}
		healthy := !d.Status.Out && !d.Status.ReadOnly
		if n := nodes[d.Node]; d.Local && !next.view.ShutOut && d.State == metapb.Drive_ACTIVE && n.State == metapb.Node_ACTIVE {
			next.local = append(next.local, localCandidate{drive: claims[d.ID].local, index: at, healthy: healthy})
		}
		at++
	}
}

// setAddresses fills in the snapshot's peers and drive addresses, and updates the routes.
func (s *directoryState) setAddresses(next *snapshot, nodes map[id.Node]*NodeView, claims map[id.Drive]driveClaim) {
	next.address = map[id.Drive]string{}
	for i := range next.view.Nodes {
		n := &next.view.Nodes[i]
		removed := n.State == metapb.Node_GONE
		// A removed node remains a peer as long as StillNeeded reports true, because the node may
		// hold the last replica of a group.
		if n.Storage && !n.Local && n.PeerAddress != "" && (!removed || next.view.StillNeeded(n)) {
			next.peers = append(next.peers, wire.Node{ID: n.ID, Address: n.PeerAddress, Alive: n.Alive, Removed: removed})
		}
	}
	addAddress := func(drive id.Drive, n id.Node) {
		if v := nodes[n]; v != nil && !v.Local && v.PeerAddress != "" {
			next.address[drive] = v.PeerAddress
		}
	}
	for i := range next.view.Drives {
		if d := &next.view.Drives[i]; d.State != metapb.Drive_RETIRED || d.Alive {
			addAddress(d.ID, d.Node)
		}
	}
	for drive, c := range claims { // includes drives that are not in the layout
		addAddress(drive, c.node)
		if c.local != nil {
			delete(next.address, drive)
		}
	}
	s.updateRoutes(next, nodes, claims)
}

// updateRoutes adds, replaces and removes routes to match the snapshot's drive addresses.
func (s *directoryState) updateRoutes(next *snapshot, nodes map[id.Node]*NodeView, claims map[id.Drive]driveClaim) {
	routes := s.d.cfg.Routes
	for drive, r := range s.routed {
		if next.address[drive] == r.address {
			continue
		}
		delete(s.routed, drive)
		if next.address[drive] == "" && claims[drive].local == nil {
			routes.Remove(drive)
		}
	}
	if s.d.cfg.Remote == nil {
		return
	}
	for drive, address := range next.address {
		r, ok := s.routed[drive]
		if !ok {
			r = route{address: address, drive: s.d.cfg.Remote(address, drive)}
		}
		st := s.last[drive]
		st.ID = drive
		if c, claimed := claims[drive]; !claimed {
			st.Out, st.Reason = true, "no node reports this drive"
		} else if n := nodes[c.node]; n == nil || !n.Alive {
			st.Out, st.Reason = true, "its node is unreachable"
		}
		r.drive.SetStatus(st)
		r.drive.SetReachable(!s.failedPoll(claims[drive].node))
		if !ok {
			s.routed[drive] = r
			routes.Add(r.drive)
		}
	}
}

// snapshotsDiffer reports whether a and b differ in anything other than the free space of drives.
func snapshotsDiffer(a, b *snapshot) bool {
	x, y := a.view, b.view
	if x.Version != y.Version || x.Cluster != y.Cluster || x.Scheme != y.Scheme || len(a.address) != len(b.address) ||
		!slices.Equal(x.Nodes, y.Nodes) || !slices.Equal(x.Links, y.Links) || !slices.Equal(a.peers, b.peers) || !proto.Equal(x.Settings, y.Settings) {
		return true
	}
	for drive, address := range a.address {
		if b.address[drive] != address {
			return true
		}
	}
	return !slices.EqualFunc(x.Drives, y.Drives, func(d, e DriveView) bool {
		if d.Status.ReadOnly != e.Status.ReadOnly || d.Status.Out != e.Status.Out || d.Status.TotalBytes != e.Status.TotalBytes {
			return false
		}
		d.Status, e.Status = node.Status{}, node.Status{}
		return d == e
	})
}
