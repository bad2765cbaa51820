package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"holdfast/internal/id"
	"holdfast/internal/pki"
	"holdfast/internal/release"
	"holdfast/internal/rpc/record"
)

// Peer identifies the node at the other end of a call.
type Peer struct {
	Node    id.Node
	Role    Role
	Address string // remote address of the connection, not the listen address
	Program release.Peer

	authority string // fingerprint of the issuing authority; see pki.PeerName
	hasRoster bool
}

// PeerFromContext returns the caller of the RPC that ctx belongs to.
func PeerFromContext(ctx context.Context) (Peer, bool) {
	p, ok := peer.FromContext(ctx)
	info := authInfoFromContext(ctx)
	if !ok || info.conn == nil {
		return Peer{}, false
	}
	return Peer{Node: info.node, Role: info.role, Address: p.Addr.String(), Program: info.program, authority: info.authority, hasRoster: info.hasRoster}, true
}

// authInfoFromContext returns the handshake result for the call's connection. If ctx has no
// handshake result, it returns the zero authInfo, whose conn field is nil.
func authInfoFromContext(ctx context.Context) authInfo {
	if p, ok := peer.FromContext(ctx); ok {
		info, _ := p.AuthInfo.(authInfo)
		return info
	}
	return authInfo{}
}

// authInfo is the result of a handshake.
type authInfo struct {
	credentials.CommonAuthInfo
	node    id.Node
	role    Role
	program release.Peer
	conn    *record.Conn

	authority string
	hasRoster bool
}

// AuthType implements credentials.AuthInfo.
func (authInfo) AuthType() string { return "holdfast" }

// creds implements gRPC's transport credentials. On a client, onHandshake is called with the result
// of each handshake. On a server, serveChannel takes over the connections that do not use gRPC.
type creds struct {
	identity     *Identity
	dialed       string // the address that a client has dialed; empty on a server
	relay        string // see roster.Greeting.Relay
	greetOnly    bool   // see roster.Greeting.GreetOnly
	onHandshake  func(error)
	serveChannel func(raw net.Conn, peer authInfo)
}

// ALPN protocol names (RFC 7301).
const (
	// protocol is the ALPN name for gRPC over a connection encrypted by package record. The name
	// changes only if the record format changes. The gRPC payloads are versioned separately, by
	// protocol levels (see package release).
	protocol = "holdfast/1"
	// channelProtocol is the ALPN name for a Channel over a connection encrypted by package record.
	channelProtocol = "holdfast-channel/1"
	// oldProtocol and oldTransferProtocol are the ALPN names of release 0.1.0. Clients offer
	// oldProtocol so that the handshake can identify a peer that runs that release.
	oldProtocol         = "h2"
	oldTransferProtocol = "holdfast-transfer/3"
)

// ClientHandshake implements credentials.TransportCredentials.
func (c *creds) ClientHandshake(ctx context.Context, _ string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	info, _, err := c.handshake(ctx, raw, tls.Client, protocol, oldProtocol)
	if c.onHandshake != nil {
		c.onHandshake(err)
	}
	if err != nil {
		return nil, nil, err
	}
	return info.conn, info, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (c *creds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	info, spoken, err := c.handshake(context.Background(), raw, tls.Server, protocol, channelProtocol)
	switch {
	case err != nil:
		return nil, nil, err
	case spoken == channelProtocol:
		go c.serveChannel(raw, info)
		return nil, nil, credentials.ErrConnDispatched
	}
	return info.conn, info, nil
}

func (c *creds) logHandshakeFailure(raw net.Conn, err error) {
	if errors.Is(err, ErrFormerSecret) {
		c.identity.rejections.record(raw.RemoteAddr().String(), ErrFormerSecret.Error())
		return
	}
	for _, known := range []error{ErrSecretReplaced, ErrSecret, errCertificateRejected, pki.ErrPeerCertValidity, pki.ErrNotPeer} {
		if errors.Is(err, known) {
			why := known.Error()
			if errors.Is(known, ErrSecret) {
				why += ". If it belongs to this cluster, copy " + SecretFiles + " from a cluster node to the node whose secret differs, and restart that node"
			}
			c.identity.rejections.record(raw.RemoteAddr().String(), why)
		}
	}
}

// authenticate verifies the peer and negotiates the protocol over TLS. It then replaces TLS with
// the encryption layer in package record.
func (c *creds) authenticate(ctx context.Context, raw net.Conn, newTLSConn func(net.Conn, *tls.Config) *tls.Conn, protocols ...string) (info authInfo, negotiated string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.identity.cfg.PeerTimeout)
	defer cancel()
	var (
		name         pki.PeerName
		old          bool // the client offers only a protocol of release 0.1.0
		ours, theirs *record.Keys
	)
	cfg := c.identity.tlsConfig(func(n pki.PeerName) { name = n }, protocols)
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		old = slices.Equal(hello.SupportedProtos, []string{oldProtocol}) || slices.Equal(hello.SupportedProtos, []string{oldTransferProtocol})
		return nil, nil // Let crypto/tls reject the client, with an alert that the old release understands.
	}
	conn := newTLSConn(&handshakeConn{Conn: raw}, cfg)
	err = conn.HandshakeContext(ctx)
	if err == nil || old {
		// Check the versions only after the handshake. Each side then has the other's certificate,
		// and can report why the versions are incompatible.
		if why := release.CheckCompatible(c.identity.Program(), name.Program); why != nil {
			c.identity.recordIncompatible(raw.RemoteAddr().String(), why)
			err = fmt.Errorf("%w: %w", ErrVersion, why)
		}
	}
	if err == nil {
		ours, theirs, err = record.ExportKeys(conn)
	}
	if err != nil {
		raw.Close()
		err = fmt.Errorf("rpc: peer %s: %w", raw.RemoteAddr(), translateHandshakeError(err))
		c.logHandshakeFailure(raw, err)
		return authInfo{}, "", err
	}
	isClient := slices.Contains(protocols, oldProtocol)
	if !isClient {
		ours, theirs = theirs, ours
	}
	return authInfo{
		CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
		node:           name.Node, role: parseRole(name.Role), program: name.Program, authority: name.Authority, hasRoster: name.HasRoster,
		conn: record.New(raw, ours, theirs, isClient),
	}, conn.ConnectionState().NegotiatedProtocol, nil
}

// errCertificateRejected means that the peer rejected this node's certificate. The TLS alert (RFC
// 8446, section 6.2) does not include the reason.
var errCertificateRejected = fmt.Errorf("%w: the peer rejected this node's certificate; check for a different cluster secret or unsynchronized clocks", ErrRefused)

// ErrFormerSecret means that the peer has not been restarted with the new cluster secret. It wraps
// ErrSecret.
var ErrFormerSecret = fmt.Errorf("%w (the secret was rotated); restart the peer with the new secret", ErrSecret)

// translateHandshakeError maps certificate errors and TLS alerts to this package's errors.
func translateHandshakeError(err error) error {
	switch {
	case errors.Is(err, pki.ErrSecretReplaced):
		return ErrSecretReplaced
	case errors.Is(err, pki.ErrFormerSecret):
		return ErrFormerSecret
	case errors.Is(err, pki.ErrSecretMismatch):
		return fmt.Errorf("%w: the peer's certificate was not issued with this node's cluster secret", ErrSecret)
	}
	var remote *net.OpError
	if !errors.As(err, &remote) || remote.Op != "remote error" || remote.Err == nil {
		return err
	}
	switch alert := remote.Err.Error(); {
	case slices.Contains(certificateAlerts(), alert):
		return errCertificateRejected
	case alert == tls.AlertError(120).Error(): // no_application_protocol
		return fmt.Errorf("%w: the peer runs a newer, incompatible release; see its log for details", ErrVersion)
	}
	return err
}

// certificateAlerts returns the crypto/tls error strings for the bad_certificate and unknown_ca
// alerts.
func certificateAlerts() []string {
	return []string{tls.AlertError(42).Error(), tls.AlertError(48).Error()}
}

// Info implements credentials.TransportCredentials.
func (*creds) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c *creds) Clone() credentials.TransportCredentials { d := *c; return &d }

// OverrideServerName implements credentials.TransportCredentials. It is a no-op, because server
// names are not verified.
func (*creds) OverrideServerName(string) error { return nil }
