//go:build integration

package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/operate"
	"holdfast/internal/secret"
	"holdfast/internal/vfs"
	"holdfast/node/drive"
	"holdfast/object"
	"holdfast/server"
)

const (
	// faultTime is for how long faults begin, faultPause the longest time between two, and settleLimit how long the cluster may take to be
	// whole after the last has ended.
	faultTime, faultPause, settleLimit = 60 * time.Second, 12 * time.Second, 10 * time.Minute
	// steady is for how many seconds it has to be so: a node tells what its last look at the groups has found.
	steady = 5
	// stopLimit is what systemd allows a server for its stop.
	stopLimit = 90 * time.Second
	// startLimit is how long a new cluster may take to form.
	startLimit = time.Minute
	// memoryLimit is that of the whole process, in bytes: many nodes share it.
	memoryLimit = 4 << 30

	bucket, region         = "bucket", "us-east-1"
	rootUser, rootPassword = "tester", "tester-password"
)

// cluster is some nodes, the load on them, and what is done to them.
type cluster struct {
	t       *testing.T
	rand    *rand.Rand // of the one goroutine that draws faults
	dir     string
	began   time.Time
	history *history
	level   slog.LevelVar // of the servers' logs
	net     *Network
	nodes   []*node // changed by the goroutine that draws faults; while clients run, under mu
	mu      sync.Mutex
	leaving *node // see exchangeNode
	made    int   // nodes so far
	secret  secret.Cluster
	root    secret.Root
	repair  time.Duration // --repair-after
	ledger  ledger
	wound   *wound // the last damage, if it may not be healed
	spoiled bool   // there was damage at some time
	ending  []event
	servers sync.WaitGroup
	inTurn  bool     // faults come one at a time
	crashed sync.Map // engines of processes that have crashed, and go on where nobody sees it
}

// node is a machine: its processes come and go.
type node struct {
	c     *cluster
	name  string
	ip    string
	home  string       // of the present life; each process has a copy of what the one before left
	lives int          // that have ended
	data  []string     // names of the drives' directories below home
	skew  atomic.Int64 // by which its clock is wrong, in nanoseconds

	rejection atomic.Pointer[rejection] // nil unless a file system call is about to fail

	mu   sync.Mutex
	life *life // nil while it is down
}

// life is a process.
type life struct {
	host  *Host
	disk  *disk
	stop  context.CancelFunc
	ended chan struct{}
	ready server.Ready // zero until it serves; guarded by the node's mu
}

func newCluster(t *testing.T, seed uint64, dir string, h *history) *cluster {
	r := rand.New(rand.NewPCG(seed, 33))
	c := &cluster{t: t, rand: r, dir: dir, began: time.Now(), history: h, net: NewNetwork(rand.New(rand.NewPCG(seed, 34))), inTurn: seed%2 == 1 && *oftenFault == "" || *onlyFaults != ""}
	c.level.Set(logLevel())
	var err error
	if c.root, err = secret.NewRoot(rootUser, rootPassword); err != nil {
		t.Fatal(err)
	}
	if c.secret, _, err = secret.LoadOrCreate(filepath.Join(dir, "cluster.secret"), rand.NewChaCha8([32]byte{byte(seed), 1})); err != nil {
		t.Fatal(err)
	}
	shape := shapes[r.IntN(len(shapes))]
	if *onlyShape != "" {
		if _, err := fmt.Sscanf(*onlyShape, "%dx%d", &shape[0], &shape[1]); err != nil {
			t.Fatalf("-shape %s: %v", *onlyShape, err)
		}
	}
	done := make(chan struct{})
	t.Cleanup(func() { close(done) })
	go h.count(done)
	nodes, drives := shape[0], shape[1]
	c.repair = time.Duration(10+r.IntN(50)) * time.Second
	c.note("%d nodes with %d drives each, --repair-after %s", nodes, drives, c.repair)
	c.addNodes(nodes, drives)
	return c
}

// addNodes makes nodes that do not run yet.
func (c *cluster) addNodes(nodes, drives int) {
	for range nodes {
		c.made++
		node := &node{c: c, name: fmt.Sprint("node", c.made), ip: fmt.Sprintf("10.0.0.%d", c.made)}
		node.home = filepath.Join(c.dir, node.name, "0")
		for d := range drives {
			node.data = append(node.data, fmt.Sprint("drive", d+1))
		}
		c.mu.Lock()
		c.nodes = append(c.nodes, node)
		c.mu.Unlock()
	}
}

// shapes are numbers of nodes, and of drives of each.
var shapes = [][2]int{{1, 4}, {3, 2}, {5, 1}, {3, 1}, {4, 1}}

func (c *cluster) note(format string, args ...any) {
	c.history.add(time.Since(c.began), format, args...)
}

func (c *cluster) run() {
	c.form()
	stop := c.load()
	if c.inTurn {
		c.singleFaults()
	} else {
		c.faults()
	}
	stop()
	c.finishExchange()
	c.settle()
	c.verify()
}

// form starts all nodes and makes the bucket.
func (c *cluster) form() {
	for _, n := range c.nodes {
		n.start()
	}
	if !c.await(startLimit, c.allServe) {
		c.t.Fatalf("the cluster did not form within %s", startLimit)
	}
	if err := c.engine(0).CreateBucket(c.t.Context(), object.CreateBucketRequest{Name: bucket, Owner: "root"}); err != nil {
		c.t.Fatal(err)
	}
}

// await asks is each second, until it says true.
func (c *cluster) await(limit time.Duration, is func() bool) bool {
	for end := time.Now().Add(limit); !is(); time.Sleep(time.Second) {
		if time.Now().After(end) || c.t.Failed() {
			return false
		}
	}
	return true
}

func (c *cluster) allServe() bool {
	return !slices.ContainsFunc(c.nodes, func(n *node) bool { return n.serving() == nil })
}

// engine is that of a node which serves, the n-th or one after it; nil if none does.
func (c *cluster) engine(n int) *object.Engine {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.nodes {
		if r := c.nodes[(n+i)%len(c.nodes)].serving(); r != nil {
			return r.Engine
		}
	}
	return nil
}

// status is the cluster as an operator sees it; nil if no node serves.
func (c *cluster) status() *operate.Status {
	for _, n := range c.nodes {
		if r := n.serving(); r != nil {
			s := r.Operator.Status(c.t.Context())
			return &s
		}
	}
	return nil
}

// whole reports whether the cluster says that it lacks nothing.
func (c *cluster) whole() bool {
	s := c.status()
	return s != nil && s.Redundancy.Full && c.allServe() && !slices.ContainsFunc(s.Groups, func(g operate.GroupStatus) bool { return g.Leader == "" })
}

// end stops what still runs: the bubble ends with its last goroutine.
func (c *cluster) end() {
	for _, n := range c.nodes {
		n.stop()
	}
	c.servers.Wait()
	synctest.Wait()
}

// serving is the node's server once it is ready, else nil.
func (n *node) serving() *server.Ready {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life == nil || n.life.ready.Engine == nil {
		return nil
	}
	return &n.life.ready
}

func (n *node) up() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.life != nil
}

func (n *node) drives() (paths []string) {
	for _, d := range n.data {
		paths = append(paths, filepath.Join(n.home, d))
	}
	return paths
}

// start begins a process.
func (n *node) start() {
	c := n.c
	ctx, stop := context.WithCancel(context.Background())
	l := &life{host: c.net.Host(n.ip), disk: newDisk(rand.New(rand.NewPCG(c.rand.Uint64(), 0))), stop: stop, ended: make(chan struct{})}
	gossip, err := l.host.Gossip(n.ip + ":9002")
	if err != nil {
		c.t.Fatal(err)
	}
	cfg := server.Config{
		Data: n.drives(), Address: n.ip + ":9000", CertsDir: filepath.Join(n.home, "certs"), Secret: c.secret, Root: c.root, Region: region,
		ReclaimAfter: time.Second, ScrubInterval: -1, Drain: 5 * time.Second, OneDisk: true, MemoryLimit: memoryLimit,
		Logger:  slog.New(slog.NewTextHandler(c.history, &slog.HandlerOptions{Level: &c.level})).With("node", n.name),
		Drive:   drive.Config{FS: vfs.NewFaulty(l.disk, n.decide), MemTableBytes: 2 << 20, BlobBytes: 8 << 10},
		Sockets: server.Sockets{Listen: l.host.Listen, Dial: l.host.Dial, Gossip: gossip},
		Now:     func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
	}
	cfg.Network.RepairAfter = c.repair
	if len(c.nodes) > 1 {
		cfg.Network.Expect, cfg.Network.Name, cfg.Network.Advertise = len(c.nodes), n.name, n.ip
		cfg.Network.Peer, cfg.Network.Gossip = n.ip+":9001", n.ip+":9002"
		for _, o := range c.nodes {
			cfg.Network.Join = append(cfg.Network.Join, o.ip+":9001")
		}
	}
	n.mu.Lock()
	n.life = l
	n.mu.Unlock()
	c.servers.Go(func() {
		defer close(l.ended)
		err := server.Run(ctx, cfg, func(r server.Ready) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			l.ready = r
			return nil
		})
		_ = gossip.Shutdown() // a server that is alone has none
		if ctx.Err() == nil && !l.host.gone() {
			c.t.Errorf("the server of %s ended by itself: %v", n.name, err)
		}
	})
}

// stop ends the process in order.
func (n *node) stop() {
	n.mu.Lock()
	l := n.life
	n.life = nil
	n.mu.Unlock()
	if l != nil {
		l.stop()
		select {
		case <-l.ended:
		case <-time.After(stopLimit):
			n.c.t.Errorf("%s did not stop within %s", n.name, stopLimit)
		}
		l.disk.heal()
		<-l.ended
		n.nextLife() // a drive that is out may still be open here; with a process it would be closed
	}
}

// nextLife copies the node's files for its next process. What is left of the one before finds its drives in place: Badger does not end
// without.
func (n *node) nextLife() {
	synctest.Wait() // nobody writes now, until this goroutine waits
	n.lives++
	before := n.drives()
	home := filepath.Join(n.c.dir, n.name, fmt.Sprint(n.lives))
	if err := copyTree(n.home, home); err != nil {
		n.c.t.Error(err)
	}
	n.home = home
	for _, d := range before {
		if err := plugIn(d); err != nil {
			n.c.t.Error(err)
		}
	}
}

// crash ends the process at this moment. It goes on for a while where nobody sees it: without a network, and on files that nobody reads again.
func (n *node) crash() {
	n.mu.Lock()
	l := n.life
	n.life = nil
	if l != nil {
		n.c.crashed.Store(l.ready.Engine, true)
	}
	n.mu.Unlock()
	if l == nil {
		return
	}
	before := n.home
	n.nextLife()
	if err := l.disk.forget(before, n.home); err != nil {
		n.c.t.Error(err)
	}
	l.disk.heal() // what hangs has to end
	l.host.Crash()
	l.stop()
}
