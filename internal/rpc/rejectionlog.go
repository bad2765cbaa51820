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
	rejectionLogInterval = time.Minute     // how often a reason is logged, with all affected peers
	rejectionBatchDelay  = 5 * time.Second // minimum time between messages when a new peer is rejected
	maxRejectedPeers     = 256             // rejections of further peers are not logged
)

// rejectionLog logs the peers that were rejected. It limits the rate of messages, because a
// rejected peer retries every second.
type rejectionLog struct {
	logger *slog.Logger
	now    func() time.Time

	mu      sync.Mutex
	reasons map[string]*rejectionReason // keyed by message
	peers   int                         // total across all reasons
}

// rejectionReason tracks the hosts that were rejected for one reason.
type rejectionReason struct {
	logged time.Time
	peers  map[string]bool // whether each host has been logged
}

// record logs that the peer at address was rejected. Peers that are rejected for the same reason
// are combined into one message.
func (r *rejectionLog) record(address, reason string) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	now := r.now()
	if hosts := r.hostsToLog(host, reason, now); len(hosts) > 0 {
		r.logger.LogAttrs(context.Background(), slog.LevelWarn, "rejected a connection from another node", slog.String("peer", strings.Join(hosts, ", ")), slog.String("reason", reason))
	}
}

// hostsToLog records that host was rejected. If a log message for the reason is due, it returns all
// hosts that were rejected for that reason. Otherwise it returns nil.
func (r *rejectionLog) hostsToLog(host, reason string, now time.Time) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reasons == nil || r.peers >= maxRejectedPeers {
		r.evictStale(now)
	}
	c := r.reasons[reason]
	if c == nil {
		c = &rejectionReason{peers: map[string]bool{}}
	}
	// Discard the earlier peers, which may have been accepted in the meantime.
	if now.Sub(c.logged) >= rejectionLogInterval {
		r.peers -= len(c.peers)
		clear(c.peers)
	}
	if _, known := c.peers[host]; !known {
		if r.peers >= maxRejectedPeers {
			return nil
		}
		r.reasons[reason], c.peers[host] = c, false
		r.peers++
	}
	since := now.Sub(c.logged)
	if since < rejectionBatchDelay || since < rejectionLogInterval && !slices.Contains(slices.Collect(maps.Values(c.peers)), false) {
		return nil
	}
	c.logged = now
	for h := range c.peers {
		c.peers[h] = true
	}
	return slices.Sorted(maps.Keys(c.peers))
}

// evictStale removes the reasons that have not been logged for rejectionLogInterval.
func (r *rejectionLog) evictStale(now time.Time) {
	if r.reasons == nil {
		r.reasons = map[string]*rejectionReason{}
	}
	for why, c := range r.reasons {
		if now.Sub(c.logged) >= rejectionLogInterval {
			r.peers -= len(c.peers)
			delete(r.reasons, why)
		}
	}
}
