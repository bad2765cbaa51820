package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cluster/gossip"
	"holdfast/cluster/placement"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta/wire"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/proto/metapb"
	"holdfast/proto/nodepb"
)

// RemoteDrive is a drive on another node. Its Status method returns the value last passed to
// SetStatus.
type RemoteDrive interface {
	node.Drive
	SetStatus(node.Status)
	// SetReachable(false) aborts the calls in flight, and rejects calls until SetReachable(true).
	SetReachable(bool)
}

// Gossip reports which nodes are alive. It is implemented by *gossip.Gossip.
type Gossip interface {
	// Members returns one entry for each known node, including dead nodes.
	Members() []gossip.Member
	// Changed returns a channel that is closed when the result of Members changes, or when another
	// node announces a change to the layout.
	Changed() <-chan struct{}
	// NotifyLayoutChanged announces a layout change to the other nodes.
	NotifyLayoutChanged()
	// SendBeacons sends a UDP packet to each node, which updates its Member.LastBeacon.
	SendBeacons()
}

// DirectoryConfig configures a Directory.
type DirectoryConfig struct {
	// Self describes this node as it is advertised to other nodes.
	Self gossip.Node
	// Routes is the routing table that the Directory maintains. Local drives are added to it
	// directly. For each drive on another node, the Directory adds a client created by the Remote
	// function.
	Routes *client.Drives
	// Gossip reports which nodes are alive. It is nil in single-process mode, in which case Poll
	// and Remote are not used.
	Gossip Gossip
	// Poll fetches the status of the node at the given address, including its drives.
	Poll func(ctx context.Context, address string) (client.Report, error)
	// Paths, if not nil, lets the Directory work around broken links.
	Paths Paths
	// Remote returns a client for a drive on the node at address.
	Remote func(address string, drive id.Drive) RemoteDrive
	// Now returns the current time. It defaults to time.Now.
	Now    func() time.Time
	Logger *slog.Logger
}

const (
	// watchInterval is the time between reads of the layout. If a node misses a change
	// notification, this interval limits how long its layout stays stale. Each read costs one round
	// of Raft heartbeats.
	watchInterval = 5 * time.Second
	// rereadInterval is how often the layout is read even if its version and term are unchanged. A
	// restored memory snapshot can reuse both.
	rereadInterval = time.Minute
	// maxLayoutWait is the timeout of WaitLayout.
	maxLayoutWait = 2 * time.Minute
	// pollInterval is the time between polls of a node. It is longer in clusters of more than 100
	// nodes; see maxPollsPerSecond.
	pollInterval = 2 * time.Second
	// pollTimeout is the timeout for one poll. It is halved if gossip has declared the node dead,
	// so a hung node is marked dead 0.5 s after gossip reports it. If gossip does not report the
	// node, two polls must fail, which takes 2.5 s.
	pollTimeout = time.Second
	// pollRetryDelay is the delay before a failed poll is retried.
	pollRetryDelay = 500 * time.Millisecond
	// deadPollInterval is the time between polls of a node that failed its last poll and that
	// gossip also considers dead.
	deadPollInterval = 10 * time.Second
	// maxConcurrentPolls is the maximum number of nodes polled concurrently.
	maxConcurrentPolls = 32
	// maxPollsPerSecond is the maximum rate at which this node polls others. It limits the cost of
	// polling in a large cluster.
	maxPollsPerSecond = 50
	// maxDrivesPerNode is the maximum number of drives accepted from one poll response.
	maxDrivesPerNode = 1024
	// maxQueuedEvents is the maximum number of failures, and of link reports, that await
	// processing.
	maxQueuedEvents = 256
	// watchTimeout is the timeout for one read of the layout. A read that fails during an election
	// is retried at the next interval.
	watchTimeout = 5 * time.Second
	// minWatchInterval is the minimum time between reads of the layout, regardless of how many
	// change notifications arrive.
	minWatchInterval = 50 * time.Millisecond
)

func (c *DirectoryConfig) validate() error {
	if err := kind.Require("cluster", c, "Self.ID", "Routes"); err != nil {
		return err
	}
	if c.Gossip != nil && (c.Poll == nil || c.Remote == nil) {
		return errors.New("cluster: DirectoryConfig.Poll and DirectoryConfig.Remote are required when Gossip is set")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

var _ wire.Peers = (*Directory)(nil)

// Directory maintains the View of the cluster and the routes to its drives. It is safe for
// concurrent use.
type Directory struct {
	cfg           DirectoryConfig
	latest        atomic.Pointer[snapshot]
	refreshLayout chan struct{} // capacity 1; requests a read of the layout
	wake          chan struct{} // capacity 1; requests a new snapshot
	failures      chan string   // see ReportFailure
	reports       chan *nodepb.Links
	incomingPolls atomic.Uint64

	mu    sync.Mutex
	local []node.Drive
}

// snapshot holds a View and the data derived from it.
type snapshot struct {
	view        *View
	candidates  []placement.Candidate // in the same order as the View's drives
	local       []localCandidate
	full        bool
	address     map[id.Drive]string  // node address for each remote drive
	remoteOwner map[id.Drive]id.Node // drives reported by other live nodes
	peers       []wire.Node
	links       *nodepb.Links // this node's own report
	clocks      []clockSample // clocks of the other reachable nodes
	changed     chan struct{} // closed when a later snapshot differs in more than free space
}

// clockSample holds a time reported by another node, and the local time at which the report was
// received.
type clockSample struct{ remoteTime, localTime time.Time }

// localCandidate is a local drive that is a candidate for shard placement.
type localCandidate struct {
	drive   node.Drive
	index   int
	healthy bool // according to the drive's status when the snapshot was built
}

// NewDirectory returns a Directory for the given local drives. The Directory does not discover
// drives on other nodes until Run is called.
func NewDirectory(cfg DirectoryConfig, localDrives ...node.Drive) (*Directory, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	d := &Directory{cfg: cfg, local: localDrives, refreshLayout: make(chan struct{}, 1), wake: make(chan struct{}, 1),
		failures: make(chan string, maxQueuedEvents), reports: make(chan *nodepb.Links, maxQueuedEvents)}
	for _, drive := range localDrives {
		cfg.Routes.Add(drive)
	}
	s := &directoryState{d: d, started: cfg.Now(), routed: map[id.Drive]route{}}
	d.latest.Store(s.buildSnapshot())
	return d, nil
}

// AddLocal adds a local drive that was opened after startup, replacing any drive with the same ID.
func (d *Directory) AddLocal(drive node.Drive) {
	name := drive.Status().ID
	d.mu.Lock()
	others := slices.DeleteFunc(slices.Clone(d.local), func(old node.Drive) bool { return old.Status().ID == name })
	d.local = append(others, drive)
	d.mu.Unlock()
	d.cfg.Routes.Add(drive)
	wait.Signal(d.wake)
}

func (d *Directory) localDrives() []node.Drive {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.local
}

// View returns the current view of the cluster. The caller must not modify it.
func (d *Directory) View() *View { return d.latest.Load().view }

// Changed returns a channel that is closed when the View changes. Changes that affect only the free
// space of drives are ignored.
func (d *Directory) Changed() <-chan struct{} { return d.latest.Load().changed }

// NodeAddress returns the address of the remote node to which the drive is attached.
func (d *Directory) NodeAddress(drive id.Drive) (address string, ok bool) {
	address, ok = d.latest.Load().address[drive]
	return address, ok
}

// Nodes returns the other storage nodes.
func (d *Directory) Nodes() []wire.Node { return d.latest.Load().peers }

// Clocks returns the estimated current time on each of the other reachable storage nodes. The
// estimates are not affected by changes to the local wall clock.
func (d *Directory) Clocks() []time.Time {
	var all []time.Time
	for _, r := range d.latest.Load().clocks {
		all = append(all, r.remoteTime.Add(d.cfg.Now().Sub(r.localTime)))
	}
	return all
}

// remoteOwner returns the ID of the remote node that reports the drive as attached. The result is
// false if no live node does so.
func (d *Directory) remoteOwner(drive id.Drive) (id.Node, bool) {
	n, ok := d.latest.Load().remoteOwner[drive]
	return n, ok
}

// NotifyLayoutChanged makes this node and all other nodes reload the layout immediately.
func (d *Directory) NotifyLayoutChanged() {
	wait.Signal(d.refreshLayout)
	if d.cfg.Gossip != nil {
		d.cfg.Gossip.NotifyLayoutChanged()
	}
}

// WaitLayout blocks until the View contains the cluster record and its layout has reached the given
// version. It fails after maxLayoutWait.
func (d *Directory) WaitLayout(ctx context.Context, version uint64) error {
	timeout := time.After(maxLayoutWait)
	for {
		s := d.latest.Load()
		if !s.view.Cluster.IsZero() && s.view.Version >= version {
			return nil
		}
		select {
		case <-s.changed:
		case <-timeout:
			return kind.New(kind.Timeout, "cannot read version %d of the cluster layout within %v; check that all drives are online, and try again", version, maxLayoutWait)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Run keeps the View up to date until ctx is done.
func (d *Directory) Run(ctx context.Context, metadata Metadata) {
	s := &directoryState{d: d, started: d.cfg.Now(), routed: map[id.Drive]route{}, previous: d.latest.Load(), nodes: map[id.Node]*polledNode{},
		last: map[id.Drive]node.Status{}, pollResults: make(chan pollResult), layouts: make(chan *metapb.ClusterLayout), slots: make(chan struct{}, maxConcurrentPolls),
		paths: map[string]*pathState{}, pathResults: make(chan pathResult), reports: map[id.Node]linkReport{}}
	s.run(ctx, metadata)
}
