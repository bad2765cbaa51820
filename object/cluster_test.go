package object

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/meta/client"
	"holdfast/meta/fsm"
	"holdfast/meta/replica"
	"holdfast/meta/wire"
	clients "holdfast/node/client"
)

// testCluster runs an engine on each of several nodes, with real Raft groups that communicate over
// loopback. All nodes share the same shard drives.
type testCluster struct {
	t       *testing.T
	cfg     replica.Config // Drives and Transport are set per node
	shards  *clients.Drives
	nodes   []*testNode
	mu      sync.Mutex
	changed chan struct{}
}

type testNode struct {
	process   atomic.Pointer[engineProcess] // the current or most recent process
	f         *testCluster
	id        id.Node
	drive     *replicatest.Drive
	rpc       *rpctest.Node
	host      *replica.Host
	transport *wire.Transport
	router    *wire.Router
	address   string // empty while the node is down; guarded by testCluster.mu
}

// engineProcess is one run of an engine. Killing it cancels all calls in progress.
type engineProcess struct {
	*Engine
	ctx  context.Context
	kill context.CancelFunc
}

func newTestCluster(t *testing.T, nodes int, groups uint32) *testCluster {
	t.Helper()
	f := &testCluster{t: t, changed: make(chan struct{}), shards: clients.NewDrives()}
	f.cfg = replica.Config{Groups: groups, Apply: fsm.Apply, Answer: fsm.Answer, Bootstrap: &replica.Bootstrap{Replicas: nodes}}
	for i := range nodes {
		n := &testNode{f: f, id: id.Node{15: byte(i + 1)}, drive: replicatest.NewDrive(i + 1)}
		n.drive.KV.AutoFlush = 10
		f.cfg.Bootstrap.Drives = append(f.cfg.Bootstrap.Drives, n.drive.ID)
		f.nodes = append(f.nodes, n)
	}
	for i := range 6 {
		f.shards.Add(nodetest.NewDrive(id.Drive{byte(i + 1)}))
	}
	for _, n := range f.nodes {
		n.start()
	}
	f.cfg.Bootstrap = nil
	t.Cleanup(func() {
		for _, n := range f.nodes {
			n.stop()
		}
	})
	for _, n := range f.nodes {
		must(t, n.router.WaitReady(t.Context()))
	}
	must(t, f.nodes[0].process.Load().CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
	return f
}

// start starts the node from the state on its drive.
func (n *testNode) start() {
	t := n.f.t
	t.Helper()
	n.rpc = rpctest.New(t, func(c *rpc.Config) { c.Node = n.id })
	cfg := wire.Config{Dialer: n.rpc.Pool, Peers: testPeers{n}}
	var err error
	n.transport, err = wire.NewTransport(cfg)
	must(t, err)
	n.drive.Restart()
	hc := n.f.cfg
	hc.Transport, hc.Drives = n.transport, []replica.DriveHandle{n.drive.Handle()}
	n.host, err = replica.Open(t.Context(), hc)
	must(t, err)
	n.router, err = wire.NewRouter(cfg, n.host)
	must(t, err)
	groups, err := client.New(client.Config{Host: n.router, Timeout: 20 * time.Second})
	must(t, err)
	service, err := wire.NewService(wire.ServiceConfig{Host: n.host})
	must(t, err)
	must(t, service.Register(n.rpc.Server))
	shards, err := fanout.New(fanout.Config{Drives: n.f.shards})
	must(t, err)
	var names []id.Drive
	for _, d := range n.f.shards.All() {
		names = append(names, d.Status().ID)
	}
	e, err := New(Config{Metadata: groups, Shards: shards, Placer: &fixedPlacer{drives: names}, Scheme: erasure.Scheme{K: 4, M: 2}})
	must(t, err)
	p := &engineProcess{Engine: e}
	p.ctx, p.kill = context.WithCancel(t.Context())
	n.process.Store(p)
	n.rpc.Serve(t)
	n.setAddress(n.rpc.Address)
}

// stop simulates a power failure. It kills the process and discards unsynced writes.
func (n *testNode) stop() {
	if n.address == "" {
		return
	}
	n.setAddress("")
	n.process.Load().kill()
	n.drive.Crash()
	n.rpc.Stop()
	n.router.Close()
	n.transport.Close()
	_ = n.host.Close()
	n.rpc.Pool.Close()
}

func (n *testNode) setAddress(address string) {
	n.f.mu.Lock()
	defer n.f.mu.Unlock()
	n.address = address
	close(n.f.changed)
	n.f.changed = make(chan struct{})
}

// testPeers is a node's view of the other nodes.
type testPeers struct{ n *testNode }

func (p testPeers) NodeAddress(drive id.Drive) (string, bool) {
	p.n.f.mu.Lock()
	defer p.n.f.mu.Unlock()
	for _, n := range p.n.f.nodes {
		if n.drive.ID == drive && n != p.n {
			return n.address, n.address != ""
		}
	}
	return "", false
}

func (p testPeers) Nodes() (out []wire.Node) {
	p.n.f.mu.Lock()
	defer p.n.f.mu.Unlock()
	for _, n := range p.n.f.nodes {
		if n != p.n && n.address != "" {
			out = append(out, wire.Node{ID: n.id, Address: n.address, Alive: true})
		}
	}
	return out
}

func (p testPeers) Changed() <-chan struct{} {
	p.n.f.mu.Lock()
	defer p.n.f.mu.Unlock()
	return p.n.f.changed
}
