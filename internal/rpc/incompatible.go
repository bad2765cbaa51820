package rpc

import (
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// incompatibleTTL is how long a node is tracked after it was rejected. A node that is still
	// running stays tracked, because it retries every few seconds.
	incompatibleTTL = 30 * time.Second
	// maxIncompatiblePeers limits the number of tracked nodes.
	maxIncompatiblePeers = 256
)

// incompatiblePeers tracks the nodes that were rejected because of their version, so that they can
// be reported to the operator.
type incompatiblePeers struct {
	now func() time.Time

	mu   sync.Mutex
	last map[string]incompatiblePeer // by host
}

type incompatiblePeer struct {
	reason   string
	lastSeen time.Time
}

// recordIncompatible records that the node at address was rejected because of its version.
func (i *Identity) recordIncompatible(address string, reason error) {
	i.rejections.record(address, reason.Error())
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	s := &i.incompatible
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[string]incompatiblePeer{}
	}
	if _, known := s.last[host]; known || len(s.last) < maxIncompatiblePeers {
		s.last[host] = incompatiblePeer{reason.Error(), s.now()}
	}
}

// IncompatiblePeers returns one message for each node that was recently rejected because of its
// version. Each message explains how to resolve the problem.
func (i *Identity) IncompatiblePeers() (lines []string) {
	s := &i.incompatible
	s.mu.Lock()
	defer s.mu.Unlock()
	for host, v := range s.last {
		if s.now().Sub(v.lastSeen) > incompatibleTTL {
			delete(s.last, host)
		} else {
			lines = append(lines, host+": "+v.reason)
		}
	}
	slices.Sort(lines)
	return lines
}
