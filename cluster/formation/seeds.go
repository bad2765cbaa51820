package formation

import (
	"bytes"
	"context"
	"slices"
	"time"
)

const (
	// seedRefreshInterval is the time between requests for a node's gossip address.
	// seedRetryInterval is the delay before a failed request is retried.
	seedRefreshInterval = 15 * time.Second
	seedRetryInterval   = 3 * time.Second
)

// Seeds returns the gossip addresses of other cluster members: those that respond at the --join
// addresses, and those that formed the cluster together with this node. Seeds limits the rate of
// its own requests, so it may be called frequently.
func (f *Participant) Seeds(ctx context.Context) []string {
	f.resolveJoinAddresses(ctx)
	now := time.Now()
	f.mu.Lock()
	h := f.buildHello()
	var due []string
	for _, a := range f.joinAddresses {
		if t := f.addresses[a]; t != nil && !t.self && !now.Before(t.next) {
			due = append(due, a)
		}
	}
	f.mu.Unlock()
	forEachAddress(ctx, due, func(ctx context.Context, address string) {
		a, err := f.cfg.Caller.Hello(ctx, address, h)
		f.mu.Lock()
		defer f.mu.Unlock()
		t := f.addresses[address]
		if t == nil { // the address was dropped when its name was resolved again
			return
		}
		if t.err, t.next = err, time.Now().Add(seedRetryInterval); err != nil {
			return
		}
		n, err := f.recordHello(a)
		t.err, t.node, t.self = err, n, err == nil && n == f.cfg.Self.ID
		if t.next = time.Now().Add(seedRefreshInterval); err == nil && bytes.Equal(a.Cluster, h.Cluster) {
			t.gossip = a.Self.GossipAddress
		}
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	var seeds []string
	for _, t := range f.addresses {
		if t.gossip != "" && !t.self {
			seeds = append(seeds, t.gossip)
		}
	}
	for _, n := range f.saved.GetPlan().GetNodes() {
		if g := n.Info.GetGossipAddress(); g != "" && !bytes.Equal(n.Info.Id, f.cfg.Self.ID[:]) {
			seeds = append(seeds, g)
		}
	}
	slices.Sort(seeds)
	return slices.Compact(seeds)
}
