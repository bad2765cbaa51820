package rpc

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"holdfast/internal/roster"
	"holdfast/internal/wait"
)

// errUnknownOldPeer means that a peer of release 0.5.0 or earlier may belong to another copy of the
// cluster. Such a peer has no roster, so only gossip can connect it to a --join list.
var errUnknownOldPeer = errors.New("the node of the older release is not connected to this cluster through any --join list yet")

// handshake authenticates the peer, and checks that it belongs to the running cluster.
func (c *creds) handshake(ctx context.Context, raw net.Conn, newTLSConn func(net.Conn, *tls.Config) *tls.Conn, protocols ...string) (authInfo, string, error) {
	info, negotiated, err := c.authenticate(ctx, raw, newTLSConn, protocols...)
	if err != nil || c.identity.cfg.Roster == nil {
		return info, negotiated, err
	}
	if info.hasRoster {
		err = c.exchangeRosters(ctx, info)
	} else {
		err = c.checkOldPeer()
	}
	if err == nil {
		return info, negotiated, nil
	}
	_ = info.conn.Close()
	if errors.Is(err, roster.ErrCopy) {
		c.identity.rejections.record(raw.RemoteAddr().String(), err.Error()+". "+roster.Remedy)
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return authInfo{}, "", fmt.Errorf("rpc: peer %s: %w", raw.RemoteAddr(), err)
}

// checkOldPeer checks a connection to a peer without a roster. The calls of such a peer are checked
// by Server.authorize, because the peer needs one call to find the gossip address.
func (c *creds) checkOldPeer() error {
	r := c.identity.cfg.Roster
	if c.dialed != "" && c.identity.Role() != Forming && !r.Introduces(c.dialed, roster.Process{}) {
		return errUnknownOldPeer
	}
	return r.Withdrawn()
}

// exchangeRosters runs the protocol that package roster describes.
func (c *creds) exchangeRosters(ctx context.Context, info authInfo) error {
	cfg := &c.identity.cfg
	ctx, cancel := context.WithTimeout(ctx, 2*cfg.PeerTimeout) // includes a probe that times out
	defer cancel()
	ch := plainChannel(info)
	defer context.AfterFunc(ctx, ch.Close)()
	h := roster.Handshake{Own: cfg.Roster.Greeting(formatClusterID(cfg.Cluster())), Inbound: c.dialed == ""}
	if h.Inbound {
		h.Source, _, _ = net.SplitHostPort(info.conn.RemoteAddr().String())
	} else {
		var done func()
		h.Own.Nonce, done = cfg.Roster.StartDial()
		defer done()
		h.Own.GreetOnly, h.Own.Relay = c.greetOnly, c.relay
		h.Own.From, _, _ = net.SplitHostPort(info.conn.LocalAddr().String())
	}
	if err := c.serverFirst(func() error {
		h.Own.Introduced = !h.Inbound && cfg.Roster.Introduces(c.dialed, h.Peer.Self)
		text, err := json.Marshal(h.Own)
		if err != nil {
			return err
		}
		return ch.Send(text)
	}, func() (err error) {
		h.Peer, err = receiveGreeting(ch)
		return err
	}); err != nil {
		return err
	}
	var ours, theirs []byte
	rejection := cfg.Roster.Check(context.WithValue(ctx, peerRelayKey{}, h.Peer.Relay), h)
	if rejection != nil {
		ours = []byte(rejection.Error())
	}
	err := c.serverFirst(func() error { return ch.Send(ours) }, func() (err error) {
		theirs, err = ch.Recv(maxErrorLen)
		return err
	})
	switch {
	case rejection != nil && err == nil:
		return cfg.Roster.Reject(h, rejection)
	case rejection != nil:
		return rejection
	case err != nil:
		return err
	case len(theirs) > 0:
		return fmt.Errorf("the peer rejected this node: %s", theirs)
	}
	return cfg.Roster.Admit(ctx, h, info.conn)
}

// serverFirst runs one round of an exchange in which the server sends first.
func (c *creds) serverFirst(send, receive func() error) error {
	first, second := send, receive
	if c.dialed != "" {
		first, second = receive, send
	}
	if err := first(); err != nil {
		return err
	}
	return second()
}

// plainChannel returns a Channel that does not translate its errors.
func plainChannel(info authInfo) *Channel {
	return &Channel{conn: info.conn, wrapError: func(err error) error { return err }}
}

func receiveGreeting(ch *Channel) (roster.Greeting, error) {
	text, err := ch.Recv(roster.MaxGreeting)
	if err != nil {
		return roster.Greeting{}, err
	}
	return roster.ParseGreeting(text)
}

// peerRelayKey is the context key for the relay of the handshake that is being checked.
type peerRelayKey struct{}

// Identify returns the greeting of the process at address, without changing either roster. During
// the check of a relayed handshake it also tries that relay, because the link is probably broken in
// both directions. A probe that timed out would delay the handshake, and could admit a clone.
func (p *Pool) Identify(ctx context.Context, address string) (roster.Greeting, error) {
	path := p.path(address)
	relay, _ := ctx.Value(peerRelayKey{}).(string)
	if relay == "" || relay == path.Relay {
		return p.identify(ctx, address, path)
	}
	ctx = context.WithValue(ctx, peerRelayKey{}, "")
	return wait.FirstSuccess(ctx, []Path{path, {Relay: relay}}, 0, func(ctx context.Context, path Path) (roster.Greeting, error) {
		return p.identify(ctx, address, path)
	})
}

func (p *Pool) identify(ctx context.Context, address string, path Path) (_ roster.Greeting, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.identity.cfg.PeerTimeout)
	defer cancel()
	defer func() {
		if err != nil {
			err = fmt.Errorf("rpc: identify %s: %w", address, errors.Join(ctx.Err(), err))
		}
	}()
	raw, err := p.connect(ctx, address, path)
	if err != nil {
		return roster.Greeting{}, err
	}
	info, _, err := (&creds{identity: p.identity}).authenticate(ctx, raw, tls.Client, channelProtocol, oldProtocol)
	if err != nil {
		return roster.Greeting{}, err
	}
	ch := plainChannel(info)
	defer ch.Close()
	if !info.hasRoster {
		return roster.Greeting{}, errors.New("the peer runs a release without rosters")
	}
	defer context.AfterFunc(ctx, ch.Close)()
	return receiveGreeting(ch)
}

// Greet exchanges rosters with the process at address, and closes the connection.
func (p *Pool) Greet(ctx context.Context, address string) error {
	path := p.path(address)
	raw, err := p.connect(ctx, address, path)
	if err != nil {
		return fmt.Errorf("rpc: peer %s: %w", address, err)
	}
	info, _, err := (&creds{identity: p.identity, dialed: address, relay: path.Relay, greetOnly: true}).handshake(ctx, raw, tls.Client, channelProtocol, oldProtocol)
	if err != nil {
		return err
	}
	return info.conn.Close()
}
