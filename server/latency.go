package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/internal/latency"
	"holdfast/internal/telemetry"
	nodeclient "holdfast/node/client"
)

// roundTrips holds a histogram of round-trip times for each peer, taken from successful status
// polls. The polls run even on an idle cluster and never wait for a disk, so they measure network
// latency.
type roundTrips struct {
	mu        sync.Mutex
	byAddress map[string]*latency.Histogram
}

// pollPeer fetches the status of the node at address and records the round-trip time.
func (n *network) pollPeer(ctx context.Context, address string) (nodeclient.Report, error) {
	start := time.Now()
	report, err := nodeclient.FetchReport(ctx, n.pool.Conn(address), n.directory.Links())
	if err == nil {
		n.roundTrips.observe(address, time.Since(start))
	}
	return report, err
}

func (r *roundTrips) observe(address string, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byAddress == nil {
		r.byAddress = map[string]*latency.Histogram{}
	}
	if r.byAddress[address] == nil {
		r.byAddress[address] = new(latency.Histogram)
	}
	r.byAddress[address].Observe(d)
}

// snapshot returns the round-trip histograms for the nodes in v. It discards the histograms of
// nodes that are no longer in v.
func (r *roundTrips) snapshot(v *cluster.View) (peers []telemetry.PeerLatency) {
	names := map[string]string{}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Alive || names[n.PeerAddress] == "" { // a replaced node leaves its address behind
			names[n.PeerAddress] = cmp.Or(n.Name, n.ID.String())
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byAddress, func(address string, _ *latency.Histogram) bool { return names[address] == "" })
	for address, h := range r.byAddress {
		peers = append(peers, telemetry.PeerLatency{Name: names[address], Address: address, Snapshot: h.Snapshot()})
	}
	return peers
}

// latencies returns this node's latency histograms. It must not be called before initCore.
func (s *server) latencies() telemetry.Latencies {
	c := s.currentCore()
	all := telemetry.Latencies{Commits: c.meta.CommitLatency()}
	c.storage.mu.Lock()
	drives := slices.Clone(c.storage.drives)
	c.storage.mu.Unlock()
	for _, d := range drives {
		all.Drives = append(all.Drives, telemetry.DriveLatency{ID: d.ID().String(), Path: d.Path(), Disk: d.Latency()})
	}
	if s.network != nil {
		all.Peers = s.network.roundTrips.snapshot(s.directory.View())
	}
	return all
}
