package rpc

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"holdfast/internal/id"
	"holdfast/internal/pki"
	"holdfast/internal/release"
)

// Identity holds this process's certificate, role and cluster. It is shared by Server and Pool, and
// is safe for concurrent use.
type Identity struct {
	cfg    Config
	peer   *pki.Peer
	role   atomic.Uint32
	active atomic.Uint32 // the cluster's active protocol level
	// generation is incremented when the role, the protocol level or the trusted secrets change.
	// Connections from earlier generations are stale.
	generation   atomic.Uint64
	rejections   rejectionLog
	watches      trustWatchers
	incompatible incompatiblePeers
}

// NewIdentity derives the peer authority from the cluster secret and issues this node's
// certificate.
func NewIdentity(cfg Config) (*Identity, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	key, err := cfg.Secret.Derive(purposePeers, 32)
	if err != nil {
		return nil, fmt.Errorf("rpc: %w", err)
	}
	defer clear(key)
	i := &Identity{cfg: cfg, incompatible: incompatiblePeers{now: cfg.Now}}
	i.peer, err = pki.NewPeer(pki.PeerConfig{Secret: key, Node: cfg.Node, Role: cfg.Role.String(), Program: i.Program, HasRoster: cfg.Roster != nil, Now: cfg.Now, Rand: cfg.Rand})
	if err != nil {
		return nil, fmt.Errorf("rpc: %w", err)
	}
	i.role.Store(uint32(cfg.Role))
	i.rejections.logger, i.rejections.now = cfg.Logger, cfg.Now
	return i, nil
}

// Node returns this node's ID.
func (i *Identity) Node() id.Node { return i.cfg.Node }

// Role returns this node's current role.
func (i *Identity) Role() Role { return Role(i.role.Load()) }

// SetRole changes this node's role, for example after cluster formation. New calls use the new
// role. Calls in progress keep the old one.
func (i *Identity) SetRole(r Role) error {
	if !r.isSingle() {
		return errors.New("rpc: SetRole requires exactly one role")
	}
	if i.Role() == r {
		return nil
	}
	i.peer.SetRole(r.String())
	i.role.Store(uint32(r))
	i.generation.Add(1)
	return nil
}

// Program returns the release information that this node advertises to its peers.
func (i *Identity) Program() release.Peer {
	return release.Peer{Version: i.cfg.Version, Levels: i.cfg.Levels, Active: release.Level(i.active.Load())}
}

// SetActiveLevel sets the cluster's active protocol level. From then on, nodes that do not support
// that level are rejected.
func (i *Identity) SetActiveLevel(level release.Level) {
	if i.active.Swap(uint32(level)) != uint32(level) {
		i.peer.Renew()
		i.generation.Add(1)
	}
}

// tlsConfig returns a mutual TLS 1.3 configuration that offers the given protocols. Peers are
// authenticated by pki.Peer.Verify, not by host name. Session resumption is disabled, so that a
// peer's role is never stale.
func (i *Identity) tlsConfig(onVerified func(pki.PeerName), protocols []string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             protocols,
		Time:                   i.cfg.Now,
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // replaced by VerifyConnection
		SessionTicketsDisabled: true,
		// Connections between nodes are long-lived and carry shards, so use full-size records from
		// the start.
		DynamicRecordSizingDisabled: true,
		// Both sides advertise the authorities that they trust. There are two while the cluster
		// secret is being rotated.
		ServerName:           i.peer.ServerName(),
		ClientCAs:            i.peer.Authorities(),
		GetCertificate:       i.peer.ServerCertificate,
		GetClientCertificate: i.peer.ClientCertificate,
		VerifyConnection: func(s tls.ConnectionState) error {
			if !slices.Contains(protocols, s.NegotiatedProtocol) {
				return errors.New("rpc: the peer does not support the inter-node protocol")
			}
			name, err := i.peer.Verify(s.PeerCertificates)
			if errors.Is(err, pki.ErrSecretReplaced) && i.cfg.OnSecretReplaced != nil {
				i.cfg.OnSecretReplaced(ErrSecretReplaced)
			}
			if err == nil {
				onVerified(name)
			}
			return err
		},
	}
}
