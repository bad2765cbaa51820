package rpc

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// halfClosableConn is the client's end of a connection whose peer closes it closeDelay after EOF.
type halfClosableConn struct {
	net.Conn
	peer       net.Conn
	closeDelay time.Duration
}

func (c halfClosableConn) CloseWrite() error {
	time.AfterFunc(c.closeDelay, func() { _ = c.peer.Close() })
	return nil
}

func TestIsStalled(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name                  string
		roundTrip, closeDelay time.Duration
		dialErr               error
		want                  bool
	}{
		{"healthy", ms, 2 * ms, nil, false},
		{"slow network", 200 * ms, 300 * ms, nil, false},
		{"stopped", ms, 0, net.ErrClosed, false},
		{"starved", ms, 600 * ms, nil, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Pool{dialSocket: func(context.Context, string) (net.Conn, error) {
				time.Sleep(c.roundTrip)
				if c.dialErr != nil {
					return nil, c.dialErr
				}
				client, server := net.Pipe()
				return halfClosableConn{client, server, c.closeDelay}, nil
			}}
			if got := p.IsStalled(t.Context(), "peer"); got != c.want {
				t.Errorf("%s: IsStalled = %v, want %v", c.name, got, c.want)
			}
		})
	}
}

// A listener that never calls Accept behaves like a suspended process.
func TestIsStalledOverTCP(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	p := &Pool{dialSocket: func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
	if !p.IsStalled(t.Context(), listener.Addr().String()) {
		t.Error("a peer that accepts no connections is not reported as stalled")
	}
}
