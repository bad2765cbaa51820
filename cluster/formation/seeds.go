package formation

import (
	"bytes"
	"context"
	"slices"
	"time"

	"holdfast/proto/formpb"
)

const (
	// seedRefreshInterval is the time between requests for a node's gossip address.
	// seedRetryInterval is the delay before a failed request is retried.
	seedRefreshInterval = 15 * time.Second
	seedRetryInterval   = 3 * time.Second
)

// IsJoinAddress reports whether address is a --join address, or belongs to a node with which this
// node is still forming the cluster.
func (pa *Participant) IsJoinAddress(address string) bool {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	return slices.Contains(pa.joinAddresses, address) ||
		slices.ContainsFunc(pa.saved.GetPlan().GetNodes(), func(n *formpb.PlannedNode) bool { return n.Info.GetPeerAddress() == address })
}

// JoinAddresses returns the --join addresses, including those to which they were last resolved.
func (pa *Participant) JoinAddresses() []string {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	return slices.Clone(pa.joinAddresses)
}

// Seeds returns the gossip addresses of other cluster members. It includes the nodes that respond
// at the --join addresses, and the nodes that formed the cluster together with this node. Seeds
// limits the rate of its own requests, so it may be called frequently.
func (pa *Participant) Seeds(ctx context.Context) []string {
	pa.resolveJoinAddresses(ctx)
	now := time.Now()
	pa.mu.Lock()
	h := pa.buildHello()
	var due []string
	for _, a := range pa.joinAddresses {
		if t := pa.addresses[a]; t != nil && !t.self && !now.Before(t.nextRefresh) {
			due = append(due, a)
		}
	}
	pa.mu.Unlock()
	forEachAddress(ctx, due, func(ctx context.Context, address string) {
		a, err := pa.cfg.Caller.Hello(ctx, address, h)
		pa.mu.Lock()
		defer pa.mu.Unlock()
		t := pa.addresses[address]
		if t == nil { // the address was dropped when its name was resolved again
			return
		}
		if t.err, t.nextRefresh = err, time.Now().Add(seedRetryInterval); err != nil {
			return
		}
		n, err := pa.recordHello(a)
		t.err, t.node, t.self = err, n, err == nil && n == pa.cfg.Self.ID
		if t.nextRefresh = time.Now().Add(seedRefreshInterval); err == nil && bytes.Equal(a.Cluster, h.Cluster) {
			t.gossipAddress = a.Self.GossipAddress
		}
	})
	pa.mu.Lock()
	defer pa.mu.Unlock()
	var seeds []string
	for _, t := range pa.addresses {
		if t.gossipAddress != "" && !t.self {
			seeds = append(seeds, t.gossipAddress)
		}
	}
	for _, n := range pa.saved.GetPlan().GetNodes() {
		if g := n.Info.GetGossipAddress(); g != "" && !bytes.Equal(n.Info.Id, pa.cfg.Self.ID[:]) {
			seeds = append(seeds, g)
		}
	}
	slices.Sort(seeds)
	return slices.Compact(seeds)
}
