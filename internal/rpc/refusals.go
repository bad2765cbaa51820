package rpc

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	refusalEvery  = time.Minute     // how often a reason is logged, with all affected peers
	refusalGather = 5 * time.Second // shorter interval if a new peer is affected
	refusalPeers  = 256             // rejections of further peers are not logged
)

// rejectionLog logs rejected peers with rate limiting, because a rejected peer retries every
// second.
type refusals struct {
	logger *slog.Logger
	now    func() time.Time

	mu     sync.Mutex
	causes map[string]*cause // keyed by message
	peers  int               // total across all reasons
}

// rejectionReason tracks the hosts that were rejected for one reason.
type cause struct {
	logged time.Time
	peers  map[string]bool // whether each host has been logged
}

// record logs that the peer at address was rejected, batched with other peers rejected for the same
// reason.
func (r *refusals) note(address, why string) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	now := r.now()
	if hosts := r.due(host, why, now); len(hosts) > 0 {
		r.logger.LogAttrs(context.Background(), slog.LevelWarn, "rejected a connection from another node", slog.String("peer", strings.Join(hosts, ", ")), slog.String("reason", why))
	}
}

// hostsToLog adds a rejection, and returns the hosts that should be logged for its reason now, if
// any.
func (r *refusals) due(host, why string, now time.Time) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.causes == nil || r.peers >= refusalPeers {
		r.forget(now)
	}
	c := r.causes[why]
	if c == nil {
		c = &cause{peers: map[string]bool{}}
	}
	if now.Sub(c.logged) >= refusalEvery { // The earlier peers may have been accepted since.
		r.peers -= len(c.peers)
		clear(c.peers)
	}
	if _, known := c.peers[host]; !known {
		if r.peers >= refusalPeers {
			return nil
		}
		r.causes[why], c.peers[host] = c, false
		r.peers++
	}
	since := now.Sub(c.logged)
	if since < refusalGather || since < refusalEvery && !slices.Contains(slices.Collect(maps.Values(c.peers)), false) {
		return nil
	}
	c.logged = now
	for h := range c.peers {
		c.peers[h] = true
	}
	return slices.Sorted(maps.Keys(c.peers))
}

// evictStale removes the reasons that have not been logged for rejectionLogInterval.
func (r *refusals) forget(now time.Time) {
	if r.causes == nil {
		r.causes = map[string]*cause{}
	}
	for why, c := range r.causes {
		if now.Sub(c.logged) >= refusalEvery {
			r.peers -= len(c.peers)
			delete(r.causes, why)
		}
	}
}
