package main

import (
	"context"
	"errors"
	"net"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/scripts/bench/solo"
	"holdfast/scripts/faults/gray"
)

const linkRoundTrip = 50 * time.Millisecond

// link is a proxy on loopback that delays the traffic to a server, and can be cut.
type link struct {
	address string
	proxy   gray.Proxy
	serving errgroup.Group
	cancel  context.CancelFunc
}

// newLink returns a connected link to the server. The caller must cut it.
func newLink(ctx context.Context, to *solo.Server) (*link, error) {
	l := &link{address: "127.0.0.1:0"}
	l.proxy.Dial = func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", to.Client.EndpointURL().Host)
	}
	l.proxy.SetDelay(linkRoundTrip / 2)
	return l, l.connect(ctx)
}

func (l *link) url() string { return "https://" + l.address }

// connect starts accepting connections, at the same address as before.
func (l *link) connect(ctx context.Context) error {
	listener, err := net.Listen("tcp", l.address)
	if err != nil {
		return err
	}
	l.address = listener.Addr().String()
	ctx, l.cancel = context.WithCancel(ctx)
	l.serving.Go(func() error { return l.proxy.Serve(ctx, listener) })
	return nil
}

// cut closes the listener and all connections.
func (l *link) cut() error {
	l.cancel()
	return l.serving.Wait()
}

// withLink calls fn with a link to the server.
func withLink(ctx context.Context, to *solo.Server, fn func(*link) error) error {
	l, err := newLink(ctx, to)
	if err != nil {
		return err
	}
	err = fn(l)
	return errors.Join(err, l.cut())
}
