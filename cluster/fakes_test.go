package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/cluster/gossip"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/meta/fsm"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/proto/metapb"
)

// fakeGroup is a single-replica system group. Its queries fail while down is set.
type fakeGroup struct {
	mu      sync.Mutex
	store   *fsm.MapStore
	index   uint64
	down    bool
	queries int
	before  func(*metapb.Command) // runs once before the next command, to inject a concurrent change
}

func newFakeGroup() *fakeGroup { return &fakeGroup{store: fsm.NewMapStore()} }

func (g *fakeGroup) Groups() uint32 { return 4 }

func (g *fakeGroup) Apply(_ context.Context, n uint32, cmd *metapb.Command) (*metapb.Result, error) {
	g.mu.Lock()
	if f := g.before; f != nil {
		g.before = nil
		g.mu.Unlock()
		f(cmd)
		g.mu.Lock()
	}
	defer g.mu.Unlock()
	g.index++
	res, err := fsm.Apply(g.store, n, g.index, cmd)
	if err == nil && res.Kind != 0 {
		err = kind.New(kind.Kind(res.Kind), "%s", res.Message)
	}
	return res, err
}

func (g *fakeGroup) Query(_ context.Context, n uint32, q *metapb.Query) (*metapb.Answer, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queries++
	if g.down {
		return nil, kind.New(kind.Unavailable, "no leader")
	}
	a, err := fsm.Answer(g.store, n, q)
	if err == nil && a.Kind != 0 {
		err = kind.New(kind.Kind(a.Kind), "%s", a.Message)
	}
	return a, err
}

// queryCount returns the number of queries received.
func (g *fakeGroup) queryCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.queries
}

func (g *fakeGroup) setDown(down bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.down = down
}

func (g *fakeGroup) drive(t *testing.T, d id.Drive) *metapb.Drive {
	t.Helper()
	a, err := g.Query(t.Context(), 0, &metapb.Query{Op: &metapb.Query_ListDrives{ListDrives: &metapb.ListDrives{}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, rec := range a.Drives {
		if string(rec.Id) == string(d[:]) {
			return rec
		}
	}
	t.Fatalf("no record of drive %s", d)
	return nil
}

func (g *fakeGroup) put(t *testing.T, c *metapb.PutDrive) {
	t.Helper()
	if _, err := g.Apply(t.Context(), 0, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: c}}); err != nil {
		t.Fatal(err)
	}
}

// fakeGossip simulates gossip and the nodes that it reports.
type fakeGossip struct {
	mu      sync.Mutex
	members map[id.Node]gossip.Member
	peers   map[string]*fakePeer // by address
	changed chan struct{}
	nudges  int
	polls   int
}

// fakePeer is a simulated node that responds to polls.
type fakePeer struct {
	drives    []node.Status
	hung      bool          // polls block until they time out
	clockSkew time.Duration // how far its clock is ahead
}

func newFakeGossip() *fakeGossip {
	return &fakeGossip{members: map[id.Node]gossip.Member{}, peers: map[string]*fakePeer{}, changed: make(chan struct{})}
}

func (g *fakeGossip) update(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
	close(g.changed)
	g.changed = make(chan struct{})
}

// addNode adds a live node with the given drives.
func (g *fakeGossip) addNode(n gossip.Node, drives ...node.Status) {
	g.update(func() {
		g.members[n.ID] = gossip.Member{Node: n, Alive: true}
		g.peers[n.PeerAddress] = &fakePeer{drives: drives}
	})
}

func (g *fakeGossip) kill(n id.Node) {
	g.update(func() {
		m := g.members[n]
		m.Alive = false
		g.members[n] = m
		g.peers[m.PeerAddress].hung = true
	})
}

// pollCount returns the total number of polls.
func (g *fakeGossip) pollCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.polls
}

func (g *fakeGossip) notificationCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.nudges
}

// updatePeer changes a node's poll response without signaling a gossip change.
func (g *fakeGossip) updatePeer(address string, f func(h *fakePeer)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(g.peers[address])
}

func (g *fakeGossip) Members() []gossip.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []gossip.Member
	for _, m := range g.members {
		all = append(all, m)
	}
	return all
}

func (g *fakeGossip) Changed() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

func (g *fakeGossip) SendBeacons() {}

func (g *fakeGossip) NotifyLayoutChanged() { g.update(func() { g.nudges++ }) }

func (g *fakeGossip) poll(ctx context.Context, address string) (client.Report, error) {
	g.mu.Lock()
	g.polls++
	h := g.peers[address]
	if h != nil && !h.hung {
		defer g.mu.Unlock()
		return client.Report{Drives: slices.Clone(h.drives), Clock: time.Now().Add(h.clockSkew)}, nil
	}
	g.mu.Unlock()
	if h == nil {
		return client.Report{}, errors.New("connection refused")
	}
	<-ctx.Done()
	return client.Report{}, ctx.Err()
}

// fakeRemoteDrive is a RemoteDrive that only stores its status.
type fakeRemoteDrive struct {
	node.Drive
	address string
	mu      sync.Mutex
	status  node.Status
	aborts  int // number of times that the drive became unreachable
	aborted bool
}

func (f *fakeRemoteDrive) SetReachable(reachable bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !reachable && !f.aborted {
		f.aborts++
	}
	f.aborted = !reachable
}

func (f *fakeRemoteDrive) SetStatus(s node.Status) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status = s
}

func (f *fakeRemoteDrive) Status() node.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.status
}

// fakeLocalDrive is a local drive whose status the test controls.
type fakeLocalDrive struct {
	node.Drive
	mu     sync.Mutex
	status node.Status
}

func newLocalDrive(name string) *fakeLocalDrive {
	d := driveID(name)
	return &fakeLocalDrive{Drive: nodetest.NewDrive(d), status: node.Status{ID: d, Path: "/" + name, TotalBytes: 100, FreeBytes: 50}}
}

func (l *fakeLocalDrive) Status() node.Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

func (l *fakeLocalDrive) set(f func(s *node.Status)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.status)
}

func driveID(name string) (d id.Drive)     { copy(d[:], name); return d }
func nodeID(name string) (n id.Node)       { copy(n[:], name); return n }
func clusterID(name string) (c id.Cluster) { copy(c[:], name); return c }

func newStorageNode(name, zone string) gossip.Node {
	return gossip.Node{Cluster: clusterID("C"), ID: nodeID(name), Name: name, Zone: zone, PeerAddress: name + ":9001", S3Address: name + ":9000", Storage: true}
}

func driveStatus(name string) node.Status {
	return node.Status{ID: driveID(name), Path: "/" + name, TotalBytes: 100, FreeBytes: 50}
}

// testNode is a node with a running Directory and fake dependencies.
type testNode struct {
	*Directory
	gossip *fakeGossip
	group  *fakeGroup
	routes *client.Drives
	stop   func()
}

func newTestNode(t *testing.T, self gossip.Node, v *fakeGossip, g *fakeGroup, locals ...node.Drive) *testNode {
	t.Helper()
	r := &testNode{gossip: v, group: g, routes: client.NewDrives()}
	cfg := DirectoryConfig{Self: self, Routes: r.routes, Logger: slog.New(slog.DiscardHandler)}
	if v != nil {
		cfg.Gossip, cfg.Poll = v, v.poll
		cfg.Remote = func(address string, d id.Drive) RemoteDrive {
			return &fakeRemoteDrive{address: address, status: node.Status{ID: d}}
		}
	}
	var err error
	if r.Directory, err = NewDirectory(cfg, locals...); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Run(ctx, g)
	}()
	r.stop = func() {
		cancel()
		<-done
	}
	return r
}

// membership returns a Membership that uses the node's Directory and system group.
func (tn *testNode) membership(self gossip.Node, locals ...node.Drive) Membership {
	return Membership{Metadata: tn.group, Drives: client.NewDrives(locals...), Cluster: self.Cluster, Node: self, Directory: tn.Directory,
		Scheme: erasure.Scheme{K: 2, M: 2}, Now: time.Now, Logger: slog.New(slog.DiscardHandler)}
}

// driveView returns the named drive from the current View.
func (tn *testNode) driveView(t *testing.T, name string) DriveView {
	t.Helper()
	for _, d := range tn.View().Drives {
		if d.ID == driveID(name) {
			return d
		}
	}
	t.Fatalf("the view has no drive %s", name)
	return DriveView{}
}

func (tn *testNode) nodeView(t *testing.T, name string) NodeView {
	t.Helper()
	for _, n := range tn.View().Nodes {
		if n.ID == nodeID(name) {
			return n
		}
	}
	t.Fatalf("the view has no node %s", name)
	return NodeView{}
}

func sortedIDs(all []id.Drive) []id.Drive {
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b id.Drive) int { return cmp.Compare(string(a[:]), string(b[:])) })
	return all
}
