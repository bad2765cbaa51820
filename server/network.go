package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/broadcast"
	"holdfast/cluster/gossip"
	"holdfast/cluster/metabackup"
	"holdfast/cluster/operations"
	"holdfast/cluster/repair"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
	"holdfast/meta/replica"
	"holdfast/meta/wire"
	"holdfast/node"
	nodeclient "holdfast/node/client"
	nodeserver "holdfast/node/server"
)

// network holds this node's connections to and from its peers. It is nil on a standalone server.
type network struct {
	cfg         *config
	self        gossip.Node
	identity    *rpc.Identity
	admission   *admission
	pool        *rpc.Pool
	listener    net.Listener // nil once the RPC server has taken it over
	peers       *rpc.Server
	serving     chan error
	secrets     []secret.Cluster // initial gossip secrets
	gossip      *gossip.Gossip
	directory   *cluster.Directory
	transport   *wire.Transport
	router      *wire.Router
	broadcaster *broadcast.Broadcaster
	operators   operations.Service
	repairs     repair.Service
	backups     metabackup.Service
	driveServer *nodeserver.Server // serves the local drives to peers
	stopWatch   func()
	roundTrips  roundTrips

	stopNameWatch func() // nil before startGossip

	leaderCheckMu   sync.Mutex
	lastLeaderCheck time.Time // time of the last countLeaderless query
	numLeaderless   int       // groups that did not respond to that query
	leaderErr       error
}

// finishWritesTimeout is how long shutdown waits for incoming shard writes to finish. It is long
// enough for a slow client to send one or two more blocks.
const finishWritesTimeout = 5 * time.Second

// peerStopTimeout is how long shutdown waits for RPCs from peers. It is short because peers can
// retry on another node.
const peerStopTimeout = 2 * time.Second

// resignTimeout is how long shutdown waits for leadership transfers. It is already long enough for
// two ordinary elections, so waiting longer would not help.
const resignTimeout = 3 * time.Second

// newNetwork creates this node's peer certificate and opens the peer port. It does not start
// serving requests.
func newNetwork(cfg *config, self id.Node, clusterID func() id.Cluster, role rpc.Role, s3Address string, onSecretReplaced func(error)) (_ *network, err error) {
	n := &network{cfg: cfg, self: gossip.Node{
		ID: self, Name: cfg.Network.Name, Zone: cfg.Network.Zone, S3Address: s3Address, Storage: len(cfg.Data) > 0, Version: cfg.Version, Levels: release.Levels(),
	}}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.stop())
		}
	}()
	if n.listener, err = cfg.Sockets.Listen(cfg.Network.Peer); err != nil {
		return nil, fmt.Errorf("--peer-address: %w", err)
	}
	_, port, err := net.SplitHostPort(n.listener.Addr().String())
	if err != nil {
		return nil, err
	}
	n.self.PeerAddress = net.JoinHostPort(cfg.Network.Advertise, port)
	if n.admission, err = newAdmission(n); err != nil {
		return nil, err
	}
	if n.identity, err = rpc.NewIdentity(rpc.Config{
		Secret: cfg.Secret, Node: self, Role: role, Cluster: clusterID, Version: cfg.Version, OnSecretReplaced: onSecretReplaced,
		Roster: n.admission.roster, IsOldMember: n.admission.isOldMember, Rand: rand.Reader, Logger: cfg.Logger,
	}); err != nil {
		return nil, err
	}
	n.pool = rpc.NewPool(n.identity, cfg.Sockets.Dial)
	return n, nil
}

// updateTrust configures RPC and gossip to accept the given cluster secrets.
func (n *network) updateTrust(peers rpc.Trust, secrets []secret.Cluster) error {
	err := n.identity.SetTrust(peers)
	if n.gossip == nil {
		n.secrets = secrets
		return err
	}
	return errors.Join(err, n.gossip.SetSecrets(secrets))
}

// startGossip starts the gossip protocol and creates the cluster directory. As the cluster changes,
// the directory updates the drive clients in the routes argument. If the advertised address later
// turns out to be outdated, abort is called.
func (n *network) startGossip(ctx context.Context, clusterID id.Cluster, routes *nodeclient.Drives, seeds func(context.Context) []string, abort func(error)) (err error) {
	n.self.Cluster = clusterID
	_, port, err := net.SplitHostPort(n.cfg.Network.Gossip)
	if err != nil {
		return fmt.Errorf("--gossip-address %s: %w", n.cfg.Network.Gossip, err)
	}
	resolver := nameResolver{lookup: net.DefaultResolver.LookupIP, isLocal: isLocalIP, logger: n.cfg.Logger}
	ip, err := resolver.resolve(ctx, n.cfg.Network.Advertise)
	if err != nil {
		return err
	}
	n.stopNameWatch = startBackground(func(ctx context.Context) {
		if err := resolver.watch(ctx, n.cfg.Network.Advertise, ip); err != nil {
			abort(err)
		}
	})
	n.gossip, err = gossip.Start(gossip.Config{
		Self: n.self, Secrets: n.secrets, Listen: n.cfg.Network.Gossip, Advertise: net.JoinHostPort(ip, port), Seeds: seeds,
		Admission: n.admission, Transport: n.cfg.Sockets.Gossip, Logger: n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	n.admission.gossip.Store(n.gossip)
	n.directory, err = cluster.NewDirectory(cluster.DirectoryConfig{
		Self: n.self, Routes: routes, Gossip: n.gossip, Logger: n.cfg.Logger,
		Poll: n.pollPeer, Remote: n.newRemoteDrive, Paths: peerPaths{n.pool},
	})
	if err != nil {
		return err
	}
	n.pool.OnFailure(n.directory.ReportFailure)
	n.transport, err = wire.NewTransport(n.wireConfig())
	return err
}

// peerPaths implements cluster.Paths.
type peerPaths struct{ *rpc.Pool }

func (p peerPaths) Probe(ctx context.Context, address string, path rpc.Path) error {
	test := p.WithPath(address, path)
	defer test.Close()
	_, err := nodeclient.FetchReport(ctx, test.Conn(address), nil)
	return err
}

func (n *network) wireConfig() wire.Config {
	return wire.Config{Dialer: n.pool, Peers: n.directory, Logger: n.cfg.Logger}
}

// newRemoteDrive returns a client for a drive on another node.
func (n *network) newRemoteDrive(address string, drive id.Drive) cluster.RemoteDrive {
	r, err := nodeclient.NewRemote(nodeclient.Config{Pool: n.pool, Address: address, Drive: drive})
	if err != nil { // unreachable: the directory always passes an address and a drive ID
		panic(err)
	}
	return r
}

// serve starts serving the local drives and metadata replicas to peers. Each function in
// extraServices registers an additional RPC service.
func (n *network) serve(local *nodeclient.Drives, host *replica.Host, extraServices ...func(*rpc.Server) error) error {
	drives, err := nodeserver.New(nodeserver.Config{Node: n.self.ID, Drives: local, ExchangeLinks: n.directory.ExchangeLinks, Logger: n.cfg.Logger})
	if err != nil {
		return err
	}
	n.driveServer = drives
	groups, err := wire.NewService(wire.ServiceConfig{Host: host, Logger: n.cfg.Logger})
	if err != nil {
		return err
	}
	if n.router, err = wire.NewRouter(n.wireConfig(), host); err != nil {
		return err
	}
	return n.startRPCServer(func(r *rpc.Server) error {
		err := errors.Join(drives.Register(r), groups.Register(r), r.HandleRelay(n.pool, n.directory.IsPeerAddress))
		for _, register := range extraServices {
			err = errors.Join(err, register(r))
		}
		return err
	})
}

// startRPCServer starts an RPC server on the peer port. It first calls register to add the
// services.
func (n *network) startRPCServer(register func(*rpc.Server) error) (err error) {
	l := n.listener
	if l == nil { // a previous RPC server closed the listener
		if l, err = n.cfg.Sockets.Listen(n.cfg.Network.Peer); err != nil {
			return fmt.Errorf("--peer-address: %w", err)
		}
	}
	n.listener = nil
	if n.peers, err = rpc.NewServer(n.identity, rpc.ServerConfig{}); err == nil {
		err = register(n.peers)
	}
	if err != nil {
		return errors.Join(err, l.Close())
	}
	n.serving = make(chan error, 1)
	go func() { n.serving <- n.peers.Serve(l) }()
	return nil
}

// startLayoutWatch watches the cluster layout in the background. It keeps the cluster directory and
// the keyring up to date until the network is stopped.
func (n *network) startLayoutWatch(metadata cluster.Metadata) {
	n.stopWatch = startBackground(func(ctx context.Context) { n.directory.Run(ctx, metadata) }, n.cfg.keys.Run)
}

// trackFeatureLevel passes the cluster's active feature level to the RPC layer, so that peers
// without support for that level are rejected.
func (n *network) trackFeatureLevel(ctx context.Context) {
	for {
		changed := n.directory.Changed()
		if level := n.directory.View().Level; level != 0 {
			n.identity.SetActiveLevel(level)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// reportUnreachableDrives notifies the local replicas when the node that holds a drive stops
// responding. The replicas can then elect new leaders without waiting for the Raft timeout.
func (n *network) reportUnreachableDrives(ctx context.Context, host *replica.Host) {
	reported := map[id.Drive]bool{}
	for {
		changed := n.directory.Changed()
		var news []id.Drive
		for _, d := range n.directory.View().Drives {
			if d.Alive || d.Local {
				delete(reported, d.ID)
			} else if !reported[d.ID] {
				reported[d.ID] = true
				news = append(news, d.ID)
			}
		}
		if len(news) > 0 {
			host.SuspectDrives(news)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// isDriveFull reports whether the drive is known to have no free space left other than its reserve.
func (n *network) isDriveFull(d id.Drive) bool {
	drives := n.directory.View().Drives
	i := slices.IndexFunc(drives, func(v cluster.DriveView) bool { return v.ID == d })
	return i >= 0 && drives[i].Status.ReadOnly
}

// countLeaderless returns the number of groups that do not respond. It also returns the error from
// one of those groups. The result is cached for one second.
func (n *network) countLeaderless(ctx context.Context) (int, error) {
	n.leaderCheckMu.Lock()
	defer n.leaderCheckMu.Unlock()
	if time.Since(n.lastLeaderCheck) > time.Second {
		for _, timeout := range []time.Duration{readyTimeout, readyRetryTimeout} {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout) // other callers share the result
			n.numLeaderless, n.leaderErr = n.router.CountLeaderless(ctx)
			if cancel(); 2*n.numLeaderless <= int(n.router.Groups())+1 || !n.reachesMostDrives() {
				break
			}
		}
		n.lastLeaderCheck = time.Now()
	}
	return n.numLeaderless, n.leaderErr
}

func (n *network) reachesMostDrives() bool {
	all := n.driveStatuses()
	return 2*len(slices.DeleteFunc(all, func(s node.Status) bool { return s.Out })) > len(all)
}

// driveStatuses returns the last known status of every drive in the cluster.
func (n *network) driveStatuses() []node.Status {
	var all []node.Status
	v := n.directory.View()
	for _, d := range v.Drives {
		st := d.Status
		st.ID, st.Out = d.ID, st.Out || !d.Alive
		all = append(all, st)
	}
	return withoutLostDrives(all, v)
}

// groupMembers maps each group to the drives that hold its replicas. It includes groups whose
// leader is on another node.
func (n *network) groupMembers(ctx context.Context) map[uint32][]id.Drive {
	return shardmove.MembersByGroup(n.router.Status(ctx).Groups)
}

// nodeSummary lists the reachable and unreachable nodes for a log message.
func (n *network) nodeSummary() string {
	var here, away []string
	for _, node := range n.directory.View().Nodes {
		name := cmp.Or(node.Name, node.ID.String())
		if node.Alive {
			here = append(here, name)
		} else {
			away = append(away, name)
		}
	}
	return fmt.Sprintf("reachable: %s; unreachable: %s", strings.Join(here, ", "), cmp.Or(strings.Join(away, ", "), "none known"))
}

// transferLeadership transfers the leadership of this node's groups to other nodes.
func (n *network) transferLeadership(host *replica.Host) {
	ctx, cancel := context.WithTimeout(context.Background(), resignTimeout)
	defer cancel()
	host.Resign(ctx)
}

// waitForPeerWrites waits for other nodes to finish writing shards to the local drives. Otherwise
// an upload could fail, because all of this node's drives would become unavailable at the same
// time.
func (n *network) waitForPeerWrites() {
	if n != nil && n.driveServer != nil {
		ctx, cancel := context.WithTimeout(context.Background(), finishWritesTimeout)
		defer cancel()
		n.driveServer.Drain(ctx)
	}
}

// leaveGossip announces to the other nodes that this node is stopping.
func (n *network) leaveGossip() {
	if n.gossip != nil {
		if err := n.gossip.Leave(); err != nil {
			n.cfg.Logger.Warn("cannot notify the other nodes of this node's shutdown", "error", err)
		}
	}
}

// stopServing stops the RPC server. Outgoing connections stay open.
func (n *network) stopServing() {
	if n.peers == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), peerStopTimeout)
	defer cancel()
	n.peers.Stop(ctx)
	if err := <-n.serving; err != nil {
		n.cfg.Logger.Error("the peer listener failed", "error", err)
	}
	n.peers = nil
}

// stop shuts down all network components that are still running.
func (n *network) stop() error {
	var errs []error
	if n.admission != nil {
		n.admission.roster.Close()
	}
	n.stopServing()
	if n.broadcaster != nil {
		n.broadcaster.Close()
	}
	if n.stopNameWatch != nil {
		n.stopNameWatch()
	}
	if n.stopWatch != nil {
		n.stopWatch()
	}
	if n.router != nil {
		n.router.Close()
	}
	if n.transport != nil {
		n.transport.Close()
	}
	if n.gossip != nil {
		errs = append(errs, n.gossip.Close())
	}
	if n.pool != nil {
		n.pool.Close()
	}
	if n.listener != nil {
		errs = append(errs, n.listener.Close())
	}
	return errors.Join(errs...)
}
