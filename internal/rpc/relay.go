package rpc

import (
	"context"
	"io"
	"net"
	"time"

	"holdfast/internal/kind"
)

// A tunnel starts as a channel to the relay. The client sends the address of the target, and the
// relay responds with an empty frame once it has connected. From then on, the relay copies the
// bytes of the two sockets. The client and the target perform their own handshake, so the relay
// cannot read them.
const methodRelay = "holdfast.Relay/Connect"

// tunnel is a connection through a relay.
type tunnel struct {
	net.Conn
	toRelay *Channel
}

// Close implements net.Conn.
func (t tunnel) Close() error {
	t.toRelay.Close()
	return nil
}

// unrelayedPath returns the path to an end of a tunnel. It is never another tunnel.
func (p *Pool) unrelayedPath(address string) Path { return Path{Small: p.path(address).Small} }

func (p *Pool) openTunnel(ctx context.Context, relay, target string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.identity.cfg.PeerTimeout)
	defer cancel()
	c, err := p.openChannel(ctx, relay, methodRelay, p.unrelayedPath(relay))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, c.Close)
	if err = c.Send([]byte(target)); err == nil {
		_, err = c.Recv(0)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, kind.Wrap(kind.Unavailable, err, "rpc: connect to %s through %s", target, relay)
	}
	return tunnel{c.conn.Conn, c}, nil
}

// HandleRelay makes the server forward its peers' connections through pool. It connects only to the
// addresses for which isMember returns true. It must be called before Serve.
func (s *Server) HandleRelay(pool *Pool, isMember func(address string) bool) error {
	return s.HandleChannel(methodRelay, Members, func(ctx context.Context, c *Channel) error {
		target, err := pool.connectTarget(ctx, c, isMember)
		if err != nil {
			return err
		}
		defer target.Close()
		if err := detectDeadPeer(target, s.identity.cfg.PeerTimeout); err != nil {
			return err
		}
		if err := c.Send(nil); err != nil {
			return err
		}
		defer c.Close() // the client must not receive a final frame
		splice(socketOf(c.conn.Conn), target)
		return nil
	})
}

// connectTarget receives the address of a tunnel's target, and connects to it.
func (p *Pool) connectTarget(ctx context.Context, c *Channel, isMember func(string) bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.identity.cfg.PeerTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, c.Close)
	frame, err := c.Recv(maxFirstFrame)
	if stop(); err != nil {
		return nil, err
	}
	address := string(frame)
	if !isMember(address) {
		return nil, kind.New(kind.Unavailable, "no node of the cluster has the address %q", address)
	}
	target, err := p.connect(ctx, address, p.unrelayedPath(address))
	if err != nil {
		p.reportFailure(address)
	}
	return target, err
}

// splice copies in both directions. When one direction ends, the other gets drainTimeout to end
// too. The caller must close both connections.
func splice(a, b net.Conn) {
	ended := make(chan struct{}, 2)
	forward := func(to, from net.Conn) {
		_, err := io.Copy(to, from)
		if half, ok := to.(interface{ CloseWrite() error }); err != nil || !ok || half.CloseWrite() != nil {
			_ = to.Close()
		}
		ended <- struct{}{}
	}
	go forward(a, b)
	go forward(b, a)
	<-ended
	select {
	case <-ended:
	case <-time.After(drainTimeout):
	}
}
