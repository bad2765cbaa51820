package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/cluster/formation"
	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/vfs"
	"holdfast/meta"
	"holdfast/meta/replica"
)

// discovery is the result of finding or forming the cluster.
type discovery struct {
	clusterSetup
	former   *formation.Participant
	scheme   erasure.Scheme          // set only for a newly formed cluster
	founders []formation.PlannedNode // likewise
}

// discoverCluster finds the existing cluster, or forms a new one with the other nodes. It blocks
// until it succeeds or ctx is done.
func (s *server) discoverCluster(ctx context.Context) (*discovery, error) {
	p, err := planDrives(inspectDrives(&s.cfg), false)
	if err != nil {
		return nil, err
	}
	s.cfg.keys.SetDirs(slices.Concat(p.open, p.format))
	self, err := formation.LoadOrCreateNodeID(vfs.OS{}, s.cfg.responsiveDirs(), rand.Reader)
	if err != nil {
		return nil, err
	}
	role := rpc.Storage
	if len(s.cfg.Data) == 0 {
		role = rpc.Front
	}
	var belongs atomic.Pointer[id.Cluster]
	belongs.Store(&p.cluster)
	first := role
	if p.cluster.IsZero() {
		first = rpc.Forming
	}
	gossipAddress, err := advertisedAddress(s.cfg.Network.Advertise, s.cfg.Network.Gossip)
	if err != nil {
		return nil, fmt.Errorf("--gossip-address: %w", err)
	}
	s3Address, err := advertisedAddress(s.cfg.Network.Advertise, s.address)
	if err != nil {
		return nil, err
	}
	if s.network, err = newNetwork(&s.cfg, self, func() id.Cluster { return *belongs.Load() }, first, s3Address, s.onSecretReplaced); err != nil {
		return nil, err
	}
	s.shutdown[stageMembership], s.shutdown[stageNetwork] = s.announceShutdown, s.network.stop
	if err := s.cfg.keys.OnTrustChange(s.network.updateTrust); err != nil {
		return nil, err
	}
	s.peers.Store(s.network.identity)
	n, expect, had := s.network, s.cfg.Network.Expect, ""
	if b := readClusterFile(&s.cfg); p.fresh && len(s.cfg.Data) > 0 && b.cluster != "" {
		expect, had = 0, b.path
		s.cfg.Logger.Warn("all drives of this previously initialized node are empty; mount the drives, or delete the cluster file to reinitialize the node", "cluster", b.cluster, "file", b.path)
	}
	files := formation.FileStore{FS: vfs.OS{}, Dirs: s.cfg.responsiveDirs()}
	b := &discovery{}
	if b.former, err = formation.New(formation.Config{
		Self: formation.Self{
			ID: self, Name: n.self.Name, Zone: n.self.Zone, PeerAddress: n.self.PeerAddress, GossipAddress: gossipAddress, S3Address: n.self.S3Address, Paths: s.cfg.Data,
		},
		Expect: expect, PreviousClusterFile: had, Scheme: s.cfg.Scheme, Join: s.cfg.Network.Join, Resolve: resolveHost, Cluster: p.cluster,
		Caller: formation.NewCaller(n.pool), Store: files, ChooseParams: chooseClusterParams, Logger: s.cfg.Logger,
		GenerateKeyring: s.cfg.keys.GenerateRecord, Keyring: s.cfg.keys.Record,
	}); err != nil {
		return nil, err
	}
	s.frontend.former.Store(b.former)
	n.admission.former = b.former
	plan, err := b.runFormation(ctx, n, p.cluster.IsZero())
	if err != nil {
		return nil, err
	}
	if err := s.awaitRootKey(ctx, b.former, b.cluster, plan); err != nil {
		return nil, err
	}
	s.cfg.keys.SetPeerFetcher(func(ctx context.Context) error { return b.former.FetchKeyring(ctx, b.cluster, s.cfg.keys.AdoptRecord) })
	belongs.Store(&b.cluster)
	return b, n.identity.SetRole(role)
}

// runFormation finds or forms the cluster and records its ID. unjoined is true if the node does not
// belong to a cluster yet. Until it has joined one, such a node serves only the RPCs for cluster
// formation. If the node was interrupted while formatting its drives, it resumes with the saved
// plan.
func (di *discovery) runFormation(ctx context.Context, n *network, unjoined bool) (*formation.Plan, error) {
	if unjoined {
		if err := n.startRPCServer(di.former.Register); err != nil {
			return nil, err
		}
		defer n.stopServing()
	}
	result, err := di.former.Run(ctx)
	if err != nil {
		return nil, err
	}
	di.cluster = result.Cluster
	if p := result.Plan; p != nil {
		di.applyPlan(p, n.self.ID)
	}
	return result.Plan, nil
}

// applyPlan copies the scheme, this node's drive IDs and the initial replica placement from the
// formation plan.
func (di *discovery) applyPlan(plan *formation.Plan, self id.Node) {
	di.scheme, di.founders, di.drives = plan.Scheme, plan.Nodes, map[string]id.Drive{}
	for _, d := range plan.Drives(self) {
		di.drives[d.Path] = d.ID
	}
	var all []placement.Candidate
	di.bootstrap = &replica.Bootstrap{Replicas: plan.Replicas}
	for _, node := range plan.Nodes {
		for _, d := range node.Drives {
			di.bootstrap.Drives = append(di.bootstrap.Drives, d.ID)
			all = append(all, placement.Candidate{ID: d.ID, Zone: node.Zone, Node: node.ID, Weight: 1, Healthy: true})
		}
	}
	places := placement.ReplicaPlan(all, uint32(plan.Groups)+1, plan.Replicas)
	di.bootstrap.Placement = func(group uint32) []id.Drive { return places[group] }
}

// chooseClusterParams chooses the erasure coding scheme, the number of groups and the number of
// replicas per group for a new cluster.
func chooseClusterParams(drivesPerNode []int, scheme erasure.Scheme) (params formation.ClusterParams, err error) {
	total := 0
	for _, n := range drivesPerNode {
		total += n
	}
	if total == 2 {
		return params, errTwoDrives
	}
	isDefault := scheme == (erasure.Scheme{})
	if isDefault {
		if scheme, err = erasure.DefaultForNodes(drivesPerNode); err != nil {
			return params, err
		}
	}
	if err := checkScheme(scheme, total); err != nil {
		return params, err
	}
	replicas := replica.ReplicationFactor(total, scheme.M)
	if isDefault {
		replicas = placement.ReduceReplicas(drivesPerNode, replicas)
	}
	return formation.ClusterParams{Scheme: scheme, Groups: int(meta.DefaultGroups), Replicas: replicas}, nil
}

// dnsTimeout is the timeout for one DNS lookup. It is short because lookups are repeated every
// second.
const dnsTimeout = 2 * time.Second

// resolveHost resolves the host name in a --join address to a list of ip:port addresses. It returns
// nil if the host is an IP address or the lookup fails.
func resolveHost(ctx context.Context, address string) (addresses []string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || net.ParseIP(host) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	found, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil { // dialing the name will report the error
		return nil
	}
	for _, ip := range found {
		addresses = append(addresses, net.JoinHostPort(ip, port))
	}
	return addresses
}

// advertisedAddress combines host with the port of the listen address.
func advertisedAddress(host, listenAddress string) (string, error) {
	_, port, err := net.SplitHostPort(listenAddress)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(host, port), nil
}
