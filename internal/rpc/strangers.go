package rpc

import (
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// incompatibleTTL is how long a rejected node is tracked. A node that is still running retries
	// every few seconds.
	strangerTime = 30 * time.Second
	// maxIncompatiblePeers limits the number of tracked nodes.
	maxStrangers = 256
)

// incompatiblePeers tracks the nodes that were rejected because of their version, for reporting to
// the operator.
type strangers struct {
	now func() time.Time

	mu   sync.Mutex
	last map[string]stranger // by host
}

type stranger struct {
	why string
	at  time.Time
}

// recordIncompatible records that the node at address was rejected because of its version.
func (i *Identity) met(address string, why error) {
	i.refusals.note(address, why.Error())
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	s := &i.strangers
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[string]stranger{}
	}
	if _, known := s.last[host]; known || len(s.last) < maxStrangers {
		s.last[host] = stranger{why.Error(), s.now()}
	}
}

// IncompatiblePeers returns one line for each node that was recently rejected because of its
// version, including the remedy.
func (i *Identity) Strangers() (lines []string) {
	s := &i.strangers
	s.mu.Lock()
	defer s.mu.Unlock()
	for host, v := range s.last {
		if s.now().Sub(v.at) > strangerTime {
			delete(s.last, host)
		} else {
			lines = append(lines, host+": "+v.why)
		}
	}
	slices.Sort(lines)
	return lines
}
