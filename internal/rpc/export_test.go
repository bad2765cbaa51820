package rpc

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/connectivity"

	"holdfast/internal/pki"
	"holdfast/internal/release"
)

// Protocol names, for tests that act as a peer.
const (
	Protocol        = protocol
	ChannelProtocol = channelProtocol
)

// TLSConfig returns this node's TLS configuration, for tests that violate the protocol above TLS.
func (i *Identity) TLSConfig(protocols ...string) *tls.Config {
	return i.tlsConfig(func(pki.PeerName) {}, protocols)
}

// ClientHandshake performs the client handshake for a protocol, and returns the encrypted
// connection.
func (i *Identity) ClientHandshake(ctx context.Context, raw net.Conn, protocol string) (net.Conn, error) {
	info, _, err := (&creds{identity: i}).handshake(ctx, raw, tls.Client, protocol, oldProtocol)
	return info.conn, err
}

// IdleStreams returns the number of pooled idle streams.
func (p *Pool) IdleStreams() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, all := range p.idle {
		n += len(all)
	}
	return n
}

// MaxStreamLinks is the maximum number of stream connections per peer.
const MaxStreamLinks = maxStreamLinks

// AwaitGoaway waits until the peer has sent GOAWAY on the stream's connection.
func (s *Stream) AwaitGoaway(ctx context.Context) bool {
	return s.link.conn.WaitForStateChange(ctx, connectivity.Ready)
}

// MimicRelease010 removes the release information from this node's certificate, as in release
// 0.1.0.
func (i *Identity) MimicRelease010() {
	i.cfg.Levels = release.Range{}
	i.peer.Renew()
}
