package rpc

import (
	"fmt"
	"io"
	"sync"
	"time"

	"holdfast/internal/pki"
	"holdfast/internal/secret"
)

// purposePeers is the key derivation label for the peer authority.
const purposePeers = "peer-ca"

// Trust specifies the cluster secrets that this node uses and accepts. During a rotation, there are
// two secrets.
type Trust struct {
	// Own lists the secrets that this node has. If a peer advertises none of the corresponding
	// authorities, the first secret is used.
	Own []OwnSecret
	// Accepted lists the DER certificates of trusted authorities whose secrets this node does not
	// have.
	Accepted [][]byte
}

// OwnSecret holds a cluster secret, and the cross-certificates to send along with certificates
// issued from that secret. See pki.PeerAuthority.
type OwnSecret struct {
	Secret     secret.Cluster
	CrossCerts [][]byte
}

// NewAuthority derives the peer certificate authority from a cluster secret.
func NewAuthority(s secret.Cluster, now time.Time, rand io.Reader) (*pki.PeerAuthority, error) {
	key, err := s.Derive(purposePeers, 32)
	if err != nil {
		return nil, fmt.Errorf("rpc: %w", err)
	}
	defer clear(key)
	return pki.NewPeerAuthority(key, now, rand)
}

// SetTrust replaces the set of trusted secrets, which is initially just Config.Secret. Connections
// to peers that are no longer trusted are closed, even in the middle of a call.
func (i *Identity) SetTrust(trust Trust) error {
	peers := pki.PeerTrust{Accepted: trust.Accepted}
	for _, o := range trust.Own {
		key, err := o.Secret.Derive(purposePeers, 32)
		if err != nil {
			return fmt.Errorf("rpc: %w", err)
		}
		defer clear(key)
		peers.Own = append(peers.Own, pki.OwnAuthority{Secret: key, CrossCerts: o.CrossCerts})
	}
	if err := i.peer.SetTrust(peers); err != nil {
		return fmt.Errorf("rpc: %w", err)
	}
	i.generation.Add(1)
	i.watches.closeUntrusted(func(authority string) bool { return !i.peer.Trusts(authority) })
	return nil
}

// trustWatchers tracks long-lived connections, so that they can be closed when their peer's
// authority is no longer trusted.
type trustWatchers struct {
	mu  sync.Mutex
	all map[*trustWatcher]struct{}
}

type trustWatcher struct {
	authority string
	end       func()
}

// add registers a function to be called when the authority is no longer trusted. The returned stop
// function unregisters it.
func (w *trustWatchers) add(authority string, onDistrust func()) (stop func()) {
	entry := &trustWatcher{authority, onDistrust}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[*trustWatcher]struct{}{}
	}
	w.all[entry] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, entry)
	}
}

func (w *trustWatchers) closeUntrusted(isUntrusted func(authority string) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for entry := range w.all {
		if isUntrusted(entry.authority) {
			entry.end()
		}
	}
}
