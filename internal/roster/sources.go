package roster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	// maxSources is the maximum number of source IP addresses that are tracked for one process.
	maxSources = 64
	// reprobeTimeout limits the probe for a source that has been admitted before. It must be shorter
	// than the timeout of a dial, which would otherwise fail whenever the network drops the probe.
	reprobeTimeout = time.Second
)

// errUnconfirmed means that the process at the peer's advertised address has no such handshake in
// progress. Either the peer is a clone, or its dial has timed out.
var errUnconfirmed = errors.New("has not started this handshake, which may come from a clone")

// source holds the results of the handshakes of one process from one IP address.
type source struct {
	confirmed  bool      // the process at the advertised address has confirmed a handshake
	admittedAt time.Time // when a handshake was last admitted without a confirmation
	cloneAt    time.Time // when a handshake was last proven to come from a clone
}

// hasClone reports whether a clone uses the source. If the original uses it too, as behind a shared
// NAT, the result expires so that a stopped clone does not exclude the original.
func (s source) hasClone() bool {
	return !s.cloneAt.IsZero() && (!s.confirmed || time.Since(s.cloneAt) < reportTTL)
}

// source returns the state of the source of h, creating it if necessary. r.mu must be held.
func (r *Roster) source(h Handshake) *source {
	p := r.peer(h.Peer.Self.ID)
	if p.sources[h.Source] == nil {
		if p.sources == nil || len(p.sources) >= maxSources {
			p.sources = map[string]*source{}
		}
		p.sources[h.Source] = &source{}
	}
	return p.sources[h.Source]
}

// checkSource returns an error if the peer may be a clone that includes the memory, and thus the
// process ID, of a running process. Every handshake through NAT is checked, because a clone can share
// the source with the original. A peer that is not ready may not respond to probes yet.
func (r *Roster) checkSource(ctx context.Context, h Handshake) error {
	peer := h.Peer.Self
	if host, _, _ := net.SplitHostPort(peer.Address); !peer.Storage || h.Source == host && h.Peer.From == host {
		return nil
	}
	r.mu.Lock()
	if !h.Peer.Ready {
		r.source(h).admittedAt = time.Now()
	}
	known := *r.source(h)
	r.mu.Unlock()
	if !known.hasClone() {
		if time.Since(known.admittedAt) < failedProbeTTL {
			return nil
		}
		if known.confirmed || !known.admittedAt.IsZero() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, reprobeTimeout)
			defer cancel()
		}
	}
	g, err := r.cfg.Probe(ctx, peer.Address) // not shared, because an earlier probe would lack the nonce
	r.mu.Lock()
	defer r.mu.Unlock()
	switch s, responds := r.source(h), err == nil && g.Self.ID == peer.ID; {
	case responds && slices.Contains(g.Dialing, h.Peer.Nonce):
		s.confirmed = true
	case responds:
		return fmt.Errorf("%s %w", peer, errUnconfirmed)
	case s.hasClone():
		return r.rejectClone(h)
	default:
		s.admittedAt = time.Now()
	}
	return nil
}

// Reject is called with the error from Check once the peer has sent its verdict, and returns the error
// to report. The verdict proves that the dial was still in progress during Check, so a handshake that
// the original has not confirmed comes from a clone.
func (r *Roster) Reject(h Handshake, rejection error) error {
	if !errors.Is(rejection, errUnconfirmed) {
		return rejection
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.source(h)
	if !s.admittedAt.IsZero() { // the clone may have open connections
		r.peer(h.Peer.Self.ID).disconnect()
	}
	s.admittedAt, s.cloneAt = time.Time{}, time.Now()
	return r.rejectClone(h)
}

func (r *Roster) rejectClone(h Handshake) error {
	return r.recordRejection(h, fmt.Errorf("%w: the process at %s is a clone of %s", ErrCopy, h.Source, h.Peer.Self))
}
